package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// replicatedLog is an owner and its replica.
type replicatedLog struct {
	Log
	env     Env
	replica Replica
}

func newReplicatedLog() *replicatedLog {
	l := &replicatedLog{Log: NewLog(serial.Stamp{}), replica: NewReplica(time.Hour, time.Hour)}
	l.env.Config, l.env.UnixMs = Config{Series: "x", Retention: time.Hour, IDRetention: time.Hour, Mutable: true}, 1_700_000_000_000
	return l
}

func (l *replicatedLog) publish(p *frame.Publish) *frame.Delivery {
	l.env.UnixMs++
	d := l.NewDelivery(&l.env, p)
	stamp := l.Assign(&l.env, d)
	l.replica.Add(stamp, 0, l.Append(&l.env, d, false, Publisher{}).Retained)
	return d
}

func (l *replicatedLog) create() string {
	return l.publish(&frame.Publish{Messages: []frame.Message{text(">", nil)}}).Serial + ":000"
}

func (l *replicatedLog) failOver() {
	l.Log = NewLog(serial.Stamp{})
	l.Adopt(new(l.replica))
	l.replica = NewReplica(time.Hour, time.Hour)
}

// texts reads all pages, and assembles the messages as a client does.
func (l *replicatedLog) texts(q frame.History) map[string]string {
	texts := map[string]string{}
	for more := true; more; {
		r, _ := l.Query(&l.env, &q, nil)
		for _, d := range r.Deliveries {
			m, message := d.Messages[0], d.Serial+":000"
			if m.Edit != nil {
				message = m.Edit.Serial
			}
			if !frame.Appends(d.Messages) {
				texts[message] = ""
			}
			texts[message] += string(m.Data)
			q.After = d.Serial
		}
		more = r.More
	}
	return texts
}

// rollupOf joins the appends of a range of msgSerials, whose text is that number.
func rollupOf(message string, first, last int64) *frame.Publish {
	p, data := &frame.Publish{ConnID: "c", ID: frame.PublishID("c", first), Rollup: &frame.Rollup{}}, ""
	for n := first; n <= last; n++ {
		data += fmt.Sprint(n)
		p.Rollup.Parts = append(p.Rollup.Parts, frame.Part{MsgSerial: n, Bytes: int32(len(fmt.Sprint(n)))})
	}
	p.Messages = []frame.Message{text(data, &frame.Edit{Action: frame.MessageAppend, Serial: message})}
	return p
}

func TestRollupsAreDeduplicatedByPart(t *testing.T) {
	l := newReplicatedLog()
	message := l.create()
	kept := l.publish(rollupOf(message, 1, 3))
	l.publish(rollupOf(message, 4, 6))
	l.replica.Truncate(serial.Parse(kept.Serial))
	l.failOver()
	if reply, _ := l.Duplicate(&l.env, 1, l.WithoutRetries(rollupOf(message, 2, 3))); reply == nil || reply.Serial != kept.Serial {
		t.Errorf("a retry is answered with %+v", reply)
	}
	p := rollupOf(message, 3, 7)
	if rest := l.WithoutRetries(p); l.IsRetry(p) || rest.ID != "c:4" || string(rest.Messages[0].Data) != "4567" {
		t.Errorf("the rest of an overlapping rollup is %+v", rest)
	}
	p.Rollup.Replaced = true
	if l.WithoutRetries(p) != nil {
		t.Error("data that a hook has replaced was divided")
	}
}

// Only a former owner's disk has the first attempt, which begins in the middle of the retry.
func TestRegroupedRetriesReplaceStoredAttempts(t *testing.T) {
	l := newReplicatedLog()
	message := l.create()
	attempt, retry := l.publish(rollupOf(message, 3, 4)), l.publish(rollupOf(message, 2, 5))
	l.env.Replicas = &Replicas{To: []Route{{Stream: DiskStream}}}
	if left := l.env.removeRetries([]*frame.Delivery{attempt, retry}, func(Write) {}); len(left) != 1 || left[0] != retry {
		t.Errorf("%d publishes remain", len(left))
	}
	if id, _ := PublishIDOf(Encode(attempt).Data); !slices.Contains(RetriedIDs(Encode(retry).Data), id) {
		t.Error("the retry does not name the first attempt")
	}
}

// fill streams three interleaved answers that take several times the size of the buffer.
func (l *replicatedLog) fill(seed uint64) map[string]string {
	random, want := rand.New(rand.NewPCG(seed, 0)), map[string]string{}
	messages := []string{l.create(), l.create(), l.create()}
	for _, message := range messages {
		want[message] = ">"
	}
	for n := range int64(2000) {
		message := messages[random.IntN(3)]
		p := rollupOf(message, 2*n, 2*n+1)
		p.Messages[0].Extras = make([]byte, random.IntN(8000))
		p.Receipt = &frame.Receipt{Group: fmt.Sprint(n), Role: frame.RoleDraft}
		want[message] += string(l.publish(p).Messages[0].Data)
	}
	return want
}

func TestFoldingKeepsTextsIDsAndReceipts(t *testing.T) {
	for seed := range uint64(3) {
		l := newReplicatedLog()
		want := fmt.Sprint(l.fill(seed))
		for _, who := range []string{"the owner", "its successor"} {
			if fmt.Sprint(l.texts(frame.History{})) != want || fmt.Sprint(l.texts(frame.History{Raw: true})) != want {
				t.Errorf("seed %d: %s has other texts", seed, who)
			}
			if !l.completeAfter.IsZero() || !l.IsRetry(rollupOf("", 0, 9)) || l.buf.latestReceipt("0", serial.Stamp{}) == nil {
				t.Errorf("seed %d: %s has lost positions, IDs or receipts", seed, who)
			}
			l.buf.drop(l.buf.released / 4)
			if fmt.Sprint(l.texts(frame.History{})) != want {
				t.Errorf("seed %d: %s has other texts after the first entries have expired", seed, who)
			}
			l.failOver()
		}
	}
}

func TestPersistedChannelsDoNotFold(t *testing.T) {
	l := newReplicatedLog()
	l.replica.SetPersisted(true)
	l.fill(1)
	for e := range l.replica.Entries(serial.Stamp{}) {
		if e.Delivery.IsEmpty() {
			t.Fatal("an append was folded")
		}
	}
}

func TestTruncatingAKeyframeIsALoss(t *testing.T) {
	l := newReplicatedLog()
	l.fill(1)
	cut := l.replica.buf.entries[20].stamp
	l.replica.Truncate(cut)
	if completeAfter, _ := l.replica.Bounds(); completeAfter != cut || l.replica.HasBacklog() {
		t.Errorf("the replica is complete after %v, and has %d entries", completeAfter, len(l.replica.buf.entries))
	}
}

func TestErasedAppendsAreInNoKeyframe(t *testing.T) {
	l := newReplicatedLog()
	message := l.create()
	for _, by := range append([]string{"eve"}, slices.Repeat([]string{"bob"}, 100)...) {
		l.publish(&frame.Publish{Messages: []frame.Message{text(by, &frame.Edit{Action: frame.MessageAppend, Serial: message, By: by})}})
	}
	l.Forget(&Forgotten{ClientID: "eve", UntilMs: l.env.UnixMs})
	if got := l.texts(frame.History{})[message]; got != ">"+strings.Repeat("bob", 100) {
		t.Errorf("the text is %.40q", got)
	}
}

func TestAChangeFromTwoDisksAppliesOnce(t *testing.T) {
	l := newReplicatedLog()
	message := l.create()
	change := Encode(l.publish(rollupOf(message, 1, 2)))
	page, err := readLookup(sliceSource{Encode(l.buf.entries[0].delivery()), change, change}, frame.Position{}, &frame.Lookup{Serial: message}, l.last)
	if got := page.buf.entries[0].newest(0).Data; err != nil || string(got) != ">12" {
		t.Errorf("got %q, %v", got, err)
	}
}
