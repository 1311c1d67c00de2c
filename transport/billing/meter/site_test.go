package meter

import (
	"cmp"
	"encoding/json"
	"testing"
)

// site is a leader at feature level 7 that commits its watermark. Each app has an account of its own, unless it has moved.
type site struct {
	t         *testing.T
	log       *tableLog
	board     *Board
	meter     *Meter
	watermark Watermark
	term, n   uint64
	nowMs     int64
	sent      map[string]uint64
	moved     map[string]bool
}

func newSite(t *testing.T) *site {
	s := &site{t: t, log: newTableLog(), board: NewBoard(), nowMs: march.UnixMilli(), sent: map[string]uint64{}, moved: map[string]bool{}}
	s.log.always, s.watermark.ExactFromMs = true, new(int64)
	s.lead()
	return s
}

func (s *site) lead() {
	s.term++
	s.putWatermark()
	s.meter = s.log.resume(s.t, s.watermark.MeterTerm(s.term))
	s.meter.Recorded = func(app string) (Assignment, bool) {
		if s.moved[app] {
			return Assignment{Incarnation: 1, Account: Account{"buyer", 1}, Moved: true}, true
		}
		return Assignment{Incarnation: 1, Account: Account{app, 1}}, true
	}
	if err := s.meter.Rewind(s.t.Context(), NewArchive(s.log)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) putWatermark() {
	value, _ := json.Marshal(s.watermark)
	s.log.put(Put{Table: TableWatermark, Key: WatermarkKey, Value: value})
}

func (s *site) sample(afterMs int64, r *Report) *Batch {
	s.n, s.nowMs = s.n+1, s.nowMs+afterMs
	r.N = s.n
	s.board.Take("boot", r)
	s.meter.Sample(s.nowMs, s.board)
	b := s.log.write(s.meter, s.nowMs)
	s.watermark.FinalMs = cmp.Or(s.meter.Final(), s.watermark.FinalMs)
	s.putWatermark()
	return b
}

// send lets some apps publish one message each.
func (s *site) send(afterMs int64, apps ...string) {
	r := new(Report)
	for _, app := range apps {
		s.sent[app]++
		r.Apps = append(r.Apps, App{ID: app, Counters: Counters{InboundREST: s.sent[app], HistoryReadBytes: s.sent[app]}})
	}
	s.sample(afterMs, r)
}

const hourMs, dayMs = 60 * minuteMs, 24 * 60 * minuteMs
