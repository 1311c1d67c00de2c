package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
)

func TestImportedPusherAppsLoad(t *testing.T) {
	t.Parallel()
	const env = "PUSHER_APP_ID=007\r\nPUSHER_APP_KEY=true\r\nPUSHER_APP_SECRET='a${b}: #c'\r\n"
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(env)
	if err != nil {
		t.Fatal(err)
	}
	const soketi = `{"userAuthenticationTimeout": 5000, "appManager.array.apps": [{"id": "007", "key": "true", "secret": "a${b}: #c",
		"enableUserAuthentication": true, "webhooks": [{"url": "https://a.example/", "event_types": ["member_added"]},
		{"url": "https://a.example/", "event_types": ["cache_miss"], "filter": {"channel_name_ends_with": "-eu"}}], "maxConnections": 5}]}`
	compose := filepath.Join(t.TempDir(), "compose.yaml")
	for path, text := range map[string]string{
		compose: "services: {reverb: {command: 'php artisan reverb:start', env_file: shop.env}}",
		filepath.Join(filepath.Dir(compose), "shop.env"): "\ufeff" + strings.ReplaceAll(env, "PUSHER", "REVERB") + "REVERB_ALLOWED_ORIGINS=*",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		run   func(terminal.Env) error
		input string
	}{
		"laravel": {importLaravelCmd{"-"}.Run, env}, "laravel in UTF-16": {importLaravelCmd{"-"}.Run, utf16},
		"laravel from Compose": {importLaravelCmd{compose}.Run, ""},
		"soketi":               {importSoketiCmd{"-"}.Run, soketi}, "soketi with a BOM": {importSoketiCmd{"-"}.Run, "\ufeff" + soketi},
	} {
		var out, notes bytes.Buffer
		if err := c.run(terminal.Env{Stdin: strings.NewReader(c.input), Stdout: &out, Stderr: &notes}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		path := filepath.Join(t.TempDir(), "innkeeper.yaml")
		if err := os.WriteFile(path, out.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, _, err := config.LoadWarned(path, nil, nil)
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, &out)
		}
		if p := cfg.Apps[0].Pusher; p.AppID != "007" || p.Key != "true" || p.Secret != "a${b}: #c" {
			t.Errorf("%s: the credentials have changed:\n%s", name, &out)
		}
	}
}
