package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestOnlyTheExcessOfAHeldChannelIsBacklog(t *testing.T) {
	const size = 9 + serialBytes + 100
	for name, keep := range map[string]Keep{
		"count": {Count: 4, Group: "chat"},
		"bytes": {Bytes: 4 * size, Group: "chat"},
		"age":   {Age: 3500 * time.Millisecond, Group: "chat"},
	} {
		t.Run(name, func(t *testing.T) {
			now, c := &clock{}, Channel{1, "app", "a"}
			s := open(t, vfs.NewMem(), now)
			defer s.Close()
			publish := func(from, to int64) {
				for i := from; i <= to; i++ {
					e := entry(i*1000, strings.Repeat("x", 100))
					e.InitialSent = Serial{N: 1}
					now.ms.Store(max(now.now(), e.At.Ms))
					write(t, s, c, keep, e)
				}
			}
			expect := func(visible, backlog int64) {
				t.Helper()
				write(t, s, Channel{2, "other", "b"}, Keep{}, entry(1, "trimming precedes this write"))
				got := map[string]Usage{}
				for _, sum := range s.SumsOf(func(app string) bool { return app == "app" }) {
					got[sum.Group] = Usage{Count: sum.Count, Bytes: sum.Bytes}
				}
				if got["chat"] != (Usage{Count: visible, Bytes: visible * size}) || got[BacklogGroup] != (Usage{Count: backlog, Bytes: backlog * size}) {
					t.Fatalf("the sums are %+v, want %d visible publishes and a backlog of %d", got, visible, backlog)
				}
				list, err := s.BacklogChannels(func(string) bool { return true })
				var listed int64
				for _, held := range list {
					listed += held.Bytes
				}
				if err != nil || listed != backlog*size || s.BacklogBytes()["app"] != listed {
					t.Fatalf("the channels have %d bytes (%v) and the apps %v, want %d", listed, err, s.BacklogBytes(), backlog*size)
				}
			}
			publish(1, 10)
			expect(4, 6)
			publish(11, 20)
			expect(4, 16)
			publish(3, 4) // a repair writes them again
			write(t, s, c, keep, Entry{At: Serial{Ms: 8000}})
			expect(4, 15)
			write(t, s, c, keep, Entry{At: Serial{Ms: 5000}, Sent: true}, entry(20_000, strings.Repeat("y", 100)))
			expect(4, 10)
			keep = Keep{Count: 6, Group: "chat"}
			publish(21, 21)
			expect(6, 9)
			write(t, s, c, keep, Entry{At: Serial{Ms: 21_000}, Sent: true}, entry(21_000, strings.Repeat("y", 100)))
			expect(6, 0)
		})
	}
}
