package importer

import (
	"encoding/json"
	"io/fs"
	"strings"
	"testing"
)

const composeFile = `x-app: &app
  SOKETI_DEFAULT_APP_ID: 007
services:
  empty:
  shop:
    image: shop
    env_file: shop.env
    environment: {PUSHER_HOST: sockets}
  sockets:
    image: quay.io/soketi/soketi:1.6-16-alpine
    ports: ["127.0.0.1:6001:6001"]
    env_file: [{path: absent.env, required: false}]
    environment:
      <<: *app
      SOKETI_DEFAULT_APP_KEY: ${KEY}
      SOKETI_DEFAULT_APP_SECRET: a$$b${EMPTY:-${SUFFIX}}
      SOKETI_DEFAULT_APP_ENABLE_CLIENT_MESSAGES: true
      SOKETI_PORT:
      SOKETI_DB_REDIS_PASSWORD: $UNSET
  reverb:
    command: [php, artisan, "reverb:start", "--port=${REVERB_PORT:-9000}", --host, 127.0.0.1]
    env_file: [shop.env]
    environment: ['REVERB_APP_MAX_CONNECTIONS="5"']
`

func composeSource(text string) Source {
	files := map[string]string{".env": "KEY=shadowed\nEMPTY=\nSUFFIX=c", "shop.env": "REVERB_APP_ID=1\nREVERB_APP_KEY=k\nREVERB_APP_SECRET=s"}
	return Source{Text: text, Environ: []string{"KEY=k", "SOKETI_PORT=7000"}, ReadFile: func(path string) (string, error) {
		if text, ok := files[path]; ok {
			return text, nil
		}
		return "", fs.ErrNotExist
	}}
}

func TestComposeFiles(t *testing.T) {
	for _, text := range []string{composeFile, strings.ReplaceAll(composeFile, "\n", "\r\n")} {
		for _, c := range []struct {
			convert func(Source) (Result, error)
			want    []string
		}{
			{Soketi, []string{`"app_id":"007","client_events":true,"key":"k"`, `"secret":"a$bc"`, `"listen":":7000"`, "UNSET", "ports of the service sockets"}},
			{Laravel, []string{`"key":"k"`, `"connections":5`, `"listen":"127.0.0.1:9000"`}},
		} {
			r, err := c.convert(composeSource(text))
			got, _ := json.Marshal(r)
			for _, want := range c.want {
				if !strings.Contains(string(got), want) {
					t.Errorf("got %s, %v; want %s", got, err, want)
				}
			}
		}
	}
}

func TestComposeErrors(t *testing.T) {
	for text, want := range map[string]string{
		"services: {db: {image: postgres}}":                                              "no service",
		"services: [":                                                                    "invalid Compose file",
		"services: {a: {image: soketi, env_file: gone.env}}":                             "cannot read gone.env",
		"services: {a: {image: soketi, command: --config=/c.json}}":                      "import that JSON file",
		"services: {a: {image: soketi, environment: [SOKETI_DEFAULT_APP_SECRET=$GONE]}}": "refers to GONE",
	} {
		if _, err := Soketi(composeSource(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error with %q", text, err, want)
		}
	}
}
