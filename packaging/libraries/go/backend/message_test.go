package backend

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFakeJob(t *testing.T) {
	long := strings.Repeat("x", maxUnreadBytes)
	job := NewFakeJob("chat:a", FakeMessage{Name: "question"}, FakeMessage{Name: "cancel"}, FakeMessage{Name: "other"},
		FakeMessage{Name: "question", Data: long}, FakeMessage{Name: "question", Data: `"why"`, Encoding: "json"})
	for m, err := range job.Messages(t.Context(), MessageOptions{Names: []string{"question"}, Cancel: "cancel"}) {
		if err != nil || m.Reply("answer", len(m.Text())) != nil || m.Reply("again", nil) == nil {
			t.Fatalf("want exactly one reply to succeed; the loop's error is %v", err)
		}
	}
	want := []FakeMessage{{Name: "answer", Data: "1048576", Encoding: "json"}, {Name: "answer", Data: "3", Encoding: "json"}}
	if got := job.Sent(); !slices.Equal(got, want) {
		t.Errorf("sent %v, want %v", got, want)
	}
}

// The reply may have been published, so recording the failed attempt would offer its question again.
func TestNothingFollowsAWriteWithAnUnknownOutcome(t *testing.T) {
	job := NewFakeJob("chat:a", FakeMessage{Name: "question"})
	var ops []string
	job.conversation.cluster.write = func(_ context.Context, w *write) (_ written, err error) {
		ops = append(ops, w.Op)
		if w.Op == "reply" {
			err = errors.New("timeout")
		}
		return written{}, err
	}
	var result error
	for m := range job.Messages(t.Context(), MessageOptions{}) {
		result = m.Reply("answer", nil)
		if result != nil {
			break
		}
	}
	if err := job.conversation.close(job.Job, result); err == nil || !slices.Equal(ops, []string{"open", "reply"}) {
		t.Errorf("the writes are %v, and the result is %v", ops, err)
	}
}

func TestDraftJoinsPiecesAndSplitsNoCharacter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const whole = "a🙂🙂🙂bcd"
		var writes []string
		source := func(yield func(string, error) bool) {
			for i := 0; i < len(whole) && yield(whole[i:i+1], nil); i++ {
				time.Sleep(6 * time.Millisecond)
			}
		}
		text, err := newDraft(func(op, piece string) error {
			writes = append(writes, op+" "+piece)
			return nil
		}).stream(t.Context(), source)
		if text != whole || err != nil || !slices.Equal(writes, []string{"begin a", "append 🙂", "append 🙂🙂b"}) {
			t.Errorf("got %q, %v with the writes %q", text, err, writes)
		}
	})
}

func TestDraftRepeatsADeferredPiece(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var writes []string
		source := func(yield func(string, error) bool) {
			for i, piece := range []string{"a", "b", "c"} {
				yield(piece, nil)
				time.Sleep(time.Millisecond + time.Duration(i)*time.Second)
			}
		}
		_, err := newDraft(func(op, piece string) error {
			writes = append(writes, op+" "+piece)
			if len(writes)%2 == 1 {
				return errDeferred
			}
			return nil
		}).stream(t.Context(), source)
		if err != nil || !slices.Equal(writes, []string{"begin a", "begin ab", "append c", "append c"}) {
			t.Errorf("got %v with the writes %q", err, writes)
		}
	})
}

func TestFakeJobHasAHistory(t *testing.T) {
	job := NewFakeJob("chat:a", FakeMessage{Name: "question", Data: "a"}, FakeMessage{Name: "other"}, FakeMessage{Name: "question", Data: "b"},
		FakeMessage{Name: "question", Data: "c"})
	var last History
	for m, err := range job.Messages(t.Context(), MessageOptions{Names: []string{"question"}}) {
		if err == nil {
			last, err = m.History(1)
		}
		if err == nil {
			err = m.Reply("answer", strings.ToUpper(m.Text()))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(last.Turns) != 1 || !last.More || last.Turns[0].Question.Text()+last.Turns[0].Reply.Text() != "bB" {
		t.Errorf("the history of the last message is %+v", last)
	}
}

func TestDraftStartsAgainWhenLostAndPrecedesAPublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var writes []string
		d := newDraft(func(op, piece string) error {
			writes = append(writes, op+" "+piece)
			if piece == "b" {
				return errLost
			}
			return nil
		})
		_, err := d.stream(t.Context(), func(yield func(string, error) bool) {
			yield("a", nil)
			synctest.Wait()
			yield("b", nil)
			yield("", d.interject(func() error {
				writes = append(writes, "publish")
				return nil
			}))
		})
		if err != nil || !slices.Equal(writes, []string{"begin a", "append b", "begin ab", "publish"}) {
			t.Errorf("got %v with the writes %q", err, writes)
		}
	})
}
