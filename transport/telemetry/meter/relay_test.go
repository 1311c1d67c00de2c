package meter

import "testing"

func TestRelayedReportIsAcceptedOnlyWithItsBaselines(t *testing.T) {
	nowMs := march.UnixMilli()
	longAgo, lately := nowMs-bootsKept-1, nowMs-minuteMs
	for name, c := range map[string]struct {
		startedMs int64
		watermark Watermark
		want      bool
	}{
		"young boot":             {startedMs: lately, want: true},
		"forgotten boot":         {startedMs: longAgo, watermark: Watermark{FinalMs: lately, Boots: []string{"other"}}},
		"boot of an old version": {},
		"idle boot":              {startedMs: longAgo, watermark: Watermark{FinalMs: lately, Boots: []string{"dead"}}, want: true},
		"old watermark":          {startedMs: longAgo, watermark: Watermark{FinalMs: longAgo, Boots: []string{"dead"}}},
	} {
		board := NewBoard()
		board.Take("dead", &Report{N: 7, StartedMs: c.startedMs, Apps: []App{{ID: "x", Connections: 2, Counters: Counters{InboundREST: 5}}}})
		board.Take("live", &Report{N: 7, Apps: []App{{ID: "x"}}})
		board.Live([]string{"live"}, nowMs)
		relays := board.Relays()
		if len(relays) != 1 {
			t.Fatalf("%s: the relays are %+v", name, relays)
		}
		r, err := DecodeReport(relays[0].Append(nil))
		if err != nil || r.Of != "dead" || r.N != 7 || r.Apps[0] != (App{ID: "x", Counters: Counters{InboundREST: 5}}) {
			t.Fatalf("%s: the relay is %+v, %v", name, r, err)
		}
		m, _ := Resume(2, nil, DefaultRetention, func(string) string { return "" })
		if m.RecallBoots(c.watermark); m.Accepts(r, nowMs) != c.want {
			t.Errorf("%s: accepted is %v, want %v", name, !c.want, c.want)
		}
	}
}
