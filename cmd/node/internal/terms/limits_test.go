package terms

import (
	"maps"
	"testing"

	"innkeeper/cmd/node/config"
)

func TestOnlyTheImportedAppHasALargerDefaultMessageSize(t *testing.T) {
	section := map[string]any{"http_api": map[string]any{"key": "k"}}
	cfg := config.Config{Apps: []config.App{{ID: "centrifugo", Centrifugo: section}, {ID: "shop", Centrifugo: section}}}
	if got := Limits(&cfg).MessageSizes; !maps.Equal(got, map[string]int{"centrifugo": 1 << 20}) {
		t.Errorf("got %v", got)
	}
}
