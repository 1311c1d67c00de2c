package peers

import (
	"context"
	"encoding/binary"
	"testing"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
	"innkeeper/transport/gateway"
)

func TestBootsThatAreOver(t *testing.T) {
	d := New("self", nil)
	d.began = time.Now().Add(-time.Hour)
	peer := func(boot string) tables.Member { return tables.Member{Node: "n-" + boot, Boot: boot} }
	ago := func(boot string) time.Duration {
		w, err := d.Release(t.Context(), auth.BootTag(boot), "x")
		if err != nil || w.Fate != gateway.Dropped {
			t.Errorf("%s: %+v, %v", boot, w, err)
		}
		return w.Ago
	}
	d.Members([]tables.Member{peer("a"), peer("b")})
	d.Members([]tables.Member{peer("b")})
	if past := ago("a"); past > time.Minute {
		t.Errorf("a boot that left just now is over for %v", past)
	}
	if past := ago("never seen"); past < time.Hour {
		t.Errorf("a boot that nobody has seen is over for %v", past)
	}
	for i := range formerMax + 10 {
		d.Members([]tables.Member{peer(string(rune('a'+i%26)) + time.Duration(i).String())})
	}
	if len(d.former) != formerMax {
		t.Errorf("%d former boots are kept", len(d.former))
	}
	if past := ago("a"); past < time.Hour {
		t.Errorf("the oldest was not forgotten first: %v", past)
	}
}

func TestReleaseOnAnotherNode(t *testing.T) {
	b := New("b-boot", nil)
	a := New("a-boot", func(_ context.Context, node string, question []byte) ([]byte, error) {
		if node != "b" {
			t.Errorf("asks %s", node)
		}
		return b.Answer("a-boot", question, func(id string, to uint64) gateway.Whereabouts {
			if id != "x" || to != auth.BootTag("a-boot") {
				t.Errorf("releases %s to %d", id, to)
			}
			return gateway.Whereabouts{Fate: gateway.Moved, Boot: 7}
		})
	})
	a.Members([]tables.Member{{Node: "b", Boot: "b-boot"}, {Node: "c", Boot: "c-boot"}})
	if w, err := a.Release(t.Context(), auth.BootTag("b-boot"), "x"); err != nil || w.Fate != gateway.Moved || w.Boot != 7 {
		t.Errorf("%+v, %v", w, err)
	}
	question := binary.BigEndian.AppendUint64(nil, auth.BootTag("former"))
	question = binary.BigEndian.AppendUint64(question, auth.BootTag("a-boot"))
	if _, err := b.Answer("a-boot", question, nil); err == nil {
		t.Error("a question for a former boot is answered")
	}
}

func FuzzWhereabouts(f *testing.F) {
	f.Add(appendWhereabouts(nil, gateway.Whereabouts{Fate: gateway.Moved, Boot: 7}))
	f.Add(appendWhereabouts(nil, gateway.Whereabouts{Fate: gateway.Dropped, Ago: time.Minute}))
	f.Add([]byte{9})
	f.Fuzz(func(t *testing.T, b []byte) {
		w, err := readWhereabouts(b)
		if err == nil && string(appendWhereabouts(nil, w)) != string(b) {
			t.Errorf("%x reads as %+v", b, w)
		}
	})
}
