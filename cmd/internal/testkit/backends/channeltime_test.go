//go:build integration

package backends

import (
	"os"
	"slices"
	"strings"
	"testing"

	logevent "innkeeper/channel/event"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
)

func TestManualBillsChannelTimeWithoutWaits(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/backend/usage.md")
	if err != nil {
		t.Fatal(err)
	}
	_, query, _ := strings.Cut(string(page), "```sql\n")
	query, _, _ = strings.Cut(query, ";\n```")

	var records []target.Record
	add := func(e dispatch.Event) {
		e.Seq = uint64(len(records) + 1)
		r := event(e.Seq, e.Kind.String(), e.Channel)
		r.Body, _ = e.MarshalJSON() // it never fails
		records = append(records, r)
	}
	use := func(channel string, left logevent.Departure) {
		add(dispatch.Event{Channel: channel, Kind: dispatch.Occupied, TimeMs: 10_000})
		add(dispatch.Event{Channel: channel, Kind: dispatch.Vacated, TimeMs: 100_000, Ends: uint64(len(records)), Left: left})
	}
	use("twice", logevent.Departure{TimeMs: 25_000, Reason: logevent.ReasonProxyRestart})
	use("twice", logevent.Departure{TimeMs: 95_000, Reason: logevent.ReasonGoodbye})
	use("before the upgrade", logevent.Departure{})
	use("outage", logevent.Departure{TimeMs: 90_000, Reason: logevent.ReasonClusterOutage})
	use("restored", logevent.Departure{TimeMs: 30_000, Reason: logevent.ReasonGoodbye})
	add(dispatch.Event{ // a backup from before that vacated was restored, and a client has returned
		Channel: "restored", Kind: dispatch.Vacated, TimeMs: 500_000, Ends: uint64(len(records) - 1),
		Left: logevent.Departure{TimeMs: 495_000, Reason: logevent.ReasonGoodbye},
	})
	use("refilled", logevent.Departure{TimeMs: 30_000, Reason: logevent.ReasonGoodbye})
	add(dispatch.Event{Channel: "refilled", Kind: dispatch.Occupied, TimeMs: 200_000})
	add(dispatch.Event{ // the restored cluster knows only the first occupied
		Channel: "refilled", Kind: dispatch.Vacated, TimeMs: 500_000, Ends: uint64(len(records) - 2),
		Left: logevent.Departure{TimeMs: 495_000, Reason: logevent.ReasonGoodbye},
	})

	destination := direct(t, create(t, postgres(t)))
	if err := destination.Open(t).Send(t.Context(), records); err != nil {
		t.Fatal(err)
	}
	query = strings.ReplaceAll(query, "innkeeper_events", destination.Config.Settings.Postgres.Table)
	got := execute(t, "SELECT channel || ' ' || seconds::int FROM ("+query+") AS bill ORDER BY channel")
	if want := []string{"before the upgrade 90", "outage 80", "refilled 315", "restored 20", "twice 100"}; !slices.Equal(got, want) {
		t.Errorf("the bill has %q, want %q", got, want)
	}
}
