package cli

import (
	"encoding/json"
	"testing"

	"innkeeper/cmd/node/config"
)

func TestKeyValues(t *testing.T) {
	for _, c := range []struct {
		part any
		args []string
		want string
	}{
		{nil, []string{"a.b=1", "a.c=x y", "d=", "e=[1,2]", "f=true", "g==", "h=\"1\""}, `{"a":{"b":1,"c":"x y"},"d":null,"e":[1,2],"f":true,"g":"=","h":"1"}`},
		// What errors say can be typed, and shells remove quotes.
		{config.Rule{}, []string{"target.secrets=whsec_a"}, `{"target":{"secrets":["whsec_a"]}}`},
		{config.Rule{}, []string{"target.secrets=[whsec_a, whsec_b]"}, `{"target":{"secrets":["whsec_a","whsec_b"]}}`},
		{config.Rule{}, []string{`target.secrets=["whsec_a","whsec_b"]`}, `{"target":{"secrets":["whsec_a","whsec_b"]}}`},
		{config.Rule{}, []string{"target.headers.X-Tenant=42", "target.headers.X.Y=true", "target.headers.Z="}, `{"target":{"headers":{"X-Tenant":"42","X.Y":"true","Z":null}}}`},
		{config.Rule{}, []string{`target.headers={X-Tenant: "42"}`}, `{"target":{"headers":{"X-Tenant":"42"}}}`},
		{config.Rule{}, []string{`target.headers.X="42"`, "source=channel.state", "enabled=false"}, `{"enabled":false,"source":"channel.state","target":{"headers":{"X":"42"}}}`},
		{config.Rule{}, []string{"target.lanes=4", "target.timeout=5s", "target.tls.insecure_skip_verify=yes"}, `{"target":{"lanes":4,"timeout":"5s","tls":{"insecure_skip_verify":true}}}`},
		{config.Rule{}, []string{"channels.glob=chat:*", "target.lanes=many"}, `{"channels":{"glob":"chat:*"},"target":{"lanes":"many"}}`},
		{config.Rule{}, []string{"channels={glob: chat:*}"}, `{"channels":{"glob":"chat:*"}}`},
		{config.Rule{}, []string{"channels=[12]"}, `{"channels":"[12]"}`},
		{config.Namespace{}, []string{"persist_bytes=1GB", "mutable_messages=on", "persist=72h", "occupied_by="}, `{"mutable_messages":true,"occupied_by":null,"persist":"72h","persist_bytes":1073741824}`},
	} {
		got, err := keyValues(c.args, c.part)
		if b, _ := json.Marshal(got); err != nil || string(b) != c.want {
			t.Errorf("%q is %s, %v; want %s", c.args, b, err, c.want)
		}
	}
}
