package stored

import (
	"encoding/json"
	"fmt"
	"testing"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

// ownerOfOneMessage starts the node a, which has stored a message of alice in the lobby.
func ownerOfOneMessage(w *world, cluster Cluster) *Messages {
	w.setOwner("a")
	c := w.config("a")
	c.Cluster = cluster
	m := w.open(c)
	w.Cleanup(func() { w.stop("a") })
	m.Prepare(hour)
	w.joins("a", 0)
	at := frame.Position{Hash: ring.Hash(lobby.App, lobby.Name), App: lobby.App, Name: lobby.Name}
	data := frame.AppendToGateway(nil, &frame.Delivery{
		Serial: fmt.Sprintf("%014d-000@x", w.began+1), TimeMs: w.began + 1, Messages: []frame.Message{{ClientID: "alice"}},
	})
	w.await("write", func(done func()) { m.Write(at, hour, []channel.Stored{{At: w.at(1), Data: data}}, done) })
	return m
}

// halfDown has two partitions. The node a owns the lobby's, and the owner of the other is down.
type halfDown struct{ peers }

func (halfDown) Table() ring.Table {
	slots := []ring.Slot{{Owner: "b"}, {Owner: "b"}}
	slots[ring.Partition(ring.Hash(lobby.App, lobby.Name), len(slots))].Owner = "a"
	return ring.Table{Slots: slots, Began: 1}
}

func TestCountOfOneChannelNeedsOnlyItsOwner(t *testing.T) {
	w := newWorld(t)
	m := ownerOfOneMessage(w, halfDown{peers{w, "a"}})
	for name, complete := range map[string]bool{lobby.Name: true, "": false} {
		got := m.CountSelected(t.Context(), channel.Forgotten{App: lobby.App, Name: name, ClientID: "alice", UntilMs: w.began + 1})
		if want := (Found{Messages: 1, Channels: 1, Complete: complete}); got != want {
			t.Errorf("channel %q: found %+v, want %+v", name, got, want)
		}
	}
}

// A request is refused or counts at most what is stored, and it deletes nothing.
func FuzzCountRequest(f *testing.F) {
	const everything = `{"app":"demo","until_ms":9223372036854775807}`
	f.Add(everything)
	f.Add(`{"app":"demo","channel":"chat:lobby","client_id":"alice","until_ms":-1,"purge":true,"incarnation":1}`)
	f.Add(`{"app":`)
	f.Add(`null`)
	f.Fuzz(func(t *testing.T, selection string) {
		w := emptyWorld(t)
		m := ownerOfOneMessage(w, peers{w, "a"})
		count := func(selection string) (found Found) {
			answer, err := m.Answer(t.Context(), "b", append([]byte{askSelected}, selection...))
			if err != nil {
				return Found{}
			}
			if err := json.Unmarshal(answer, &found); err != nil {
				t.Fatalf("answer %q: %v", answer, err)
			}
			return found
		}
		if found := count(selection); found.Messages > 1 || found.Channels != found.Messages {
			t.Errorf("found %+v in a store with one message", found)
		}
		if found := count(everything); found.Messages != 1 {
			t.Errorf("found %+v after the request, want the stored message", found)
		}
	})
}
