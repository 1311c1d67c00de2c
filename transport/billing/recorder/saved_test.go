package recorder

import (
	"reflect"
	"slices"
	"testing"

	"innkeeper/transport/billing/meter"
)

func savedExample() []savedReport {
	apps := []meter.App{{ID: "shop", Counters: meter.Counters{meter.InboundREST: 5}}}
	return []savedReport{{&meter.Report{N: 3, Of: "boot", Tick: 7, TrafficMs: 8, SavedMs: 9, Apps: apps}, savedState{FromMs: 4, Confirmed: true}}}
}

func TestDamagedFileGivesNoWrongUsage(t *testing.T) {
	file := encodeSaved("cluster", savedExample())
	for i := range file {
		damaged := slices.Clone(file)
		damaged[i] ^= 4
		if id, reports, err := decodeSaved(damaged); err == nil && (id != "cluster" || !reflect.DeepEqual(reports, savedExample())) {
			t.Errorf("a change of byte %d gives %+v and %+v", i, id, reports)
		}
		if _, _, err := decodeSaved(file[:i]); err == nil {
			t.Errorf("the first %d bytes are accepted", i)
		}
	}
}

func FuzzSavedReports(f *testing.F) {
	f.Add(encodeSaved("cluster", savedExample()))
	f.Fuzz(func(t *testing.T, file []byte) {
		if _, reports, err := decodeSaved(file); err != nil && len(reports) > 0 {
			t.Fatal("an unreadable file has reports")
		}
	})
}
