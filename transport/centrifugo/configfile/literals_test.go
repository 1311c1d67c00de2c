package configfile

import (
	"fmt"
	"strings"
	"testing"
)

func importedText(name, text string, environ ...string) (string, error) {
	r, err := Import(Source{Name: name, Text: []byte(text), Environ: environ}, "centrifugo")
	return fmt.Sprint(r.Config, r.Warnings), err
}

func TestYAMLNumbersStayAsWritten(t *testing.T) {
	for _, key := range []string{"0123456", "0x1F", "1e3", "1_000", "1.10", "123456", "+12", "123456789012345678901234567890", "2020-01-02"} {
		got, err := importedText("c.yaml", "http_api: {key: "+key+"}\nhttp_server: {port: 9_000}\nclient: {channel_limit: 1e3}")
		if err != nil || !strings.Contains(got, "key:"+key+"]") || !strings.Contains(got, ":9000") || !strings.Contains(got, "channel_limit:1000") {
			t.Errorf("key %s: got %s, %v", key, got, err)
		}
	}
}

func TestUnsupportedNamespacesCanBeSkipped(t *testing.T) {
	const file = `{"channel": {"namespaces": [{"name": "board", "subscription_type": "map", "map": {"mode": "ephemeral"}}, {"name": "chat"}]}}`
	const variable = "CENTRIFUGO_SKIP_UNSUPPORTED_NAMESPACES=true"
	if _, err := importedText("c.json", file); err == nil || !strings.Contains(err.Error(), variable) {
		t.Errorf("the refusal does not offer the variable: %v", err)
	}
	got, err := importedText("c.json", file, variable)
	if err != nil || strings.Contains(got, "name:board") || !strings.Contains(got, "name:chat") || !strings.Contains(got, "board: is skipped") {
		t.Errorf("got %s, %v", got, err)
	}
	if _, err := importedText("c.json", `{"channel": {"without_namespace": {"subscription_type": "map"}}}`, variable); err == nil {
		t.Error("channels without a namespace cannot be skipped, but the file was accepted")
	}
}
