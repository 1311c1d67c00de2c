package recorder

import (
	"reflect"
	"slices"
	"testing"

	"innkeeper/transport/telemetry/meter"
)

func savedExample() []*meter.Report {
	return []*meter.Report{{N: 3, Of: "boot", Tick: 7, SavedMs: 9, Apps: []meter.App{{ID: "shop", Counters: meter.Counters{meter.InboundREST: 5}}}}}
}

func TestDamagedFileGivesNoWrongUsage(t *testing.T) {
	file := encodeSaved(savedHeader{ClusterID: "cluster"}, savedExample())
	for i := range file {
		damaged := slices.Clone(file)
		damaged[i] ^= 4
		if header, reports, err := decodeSaved(damaged); err == nil && (header.ClusterID != "cluster" || !reflect.DeepEqual(reports, savedExample())) {
			t.Errorf("a change of byte %d gives %+v and %+v", i, header, reports)
		}
		if _, _, err := decodeSaved(file[:i]); err == nil {
			t.Errorf("the first %d bytes are accepted", i)
		}
	}
}

func FuzzSavedReports(f *testing.F) {
	f.Add(encodeSaved(savedHeader{ClusterID: "cluster"}, savedExample()))
	f.Fuzz(func(t *testing.T, file []byte) {
		if _, reports, err := decodeSaved(file); err != nil && len(reports) > 0 {
			t.Fatal("an unreadable file has reports")
		}
	})
}
