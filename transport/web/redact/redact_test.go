package redact

import "testing"

func TestURL(t *testing.T) {
	for text, want := range map[string]string{
		"https://example.org/events":                   "https://example.org/events",
		"https://me:geheim@example.org/@a/events":      "https://me:xxxxx@example.org/@a/events",
		"https://geheim@example.org":                   "https://xxxxx@example.org",
		"https://example.org/e?a=geheim&b=geheim%20&c": "https://example.org/e?a=xxxxx&b=xxxxx&c",
		"https://example.org/e?geheim":                 "https://example.org/e?xxxxx",
		"https://example.org/e#geheim":                 "https://example.org/e",
		"http://me:ge:heim@host:port/%zz":              "http://me:xxxxx@host:port/%zz",
		"me:geheim@example.org/e":                      "me:xxxxx@example.org/e",
		"geheim@example.org":                           "xxxxx@example.org",
		"127.0.0.1:9000/events":                        "127.0.0.1:9000/events",
		"https://u:ge/heim@host/e":                     "https://u:xxxxx@host/e",
		"https://u:ge?he=im@host":                      "https://u:xxxxx@host",
		"https://u:ge#heim@host":                       "https://u:xxxxx@host",
		"https://u:/geheim/@host":                      "https://u:xxxxx@host",
		"https://u:123/geheim@host":                    "https://u:xxxxx@host",
		"https://u:g@e/heim@host":                      "https://u:xxxxx@host",
		"https://u:ge//heim@host":                      "https://u:xxxxx@host",
		"https://u:key=geheim@host":                    "https://u:xxxxx@host",
		"https:/u:geheim@host":                         "https:xxxxx@host",
		"https//u:ge/heim@host":                        "https//u:xxxxx@host",
		"u:ge/heim@tcp(host)/db":                       "u:xxxxx@tcp(host)/db",
		"nats://u:ge/heim@a,nats://u:geheim@b":         "nats://u:xxxxx@a,nats://u:xxxxx@b",
		"http://host:80/@a?to=a@b":                     "http://host:80/@a?to=xxxxx",
		"host=h password=geheim":                       "host=h password=xxxxx",
		"host=h PASSWORD = 'ge he?im' port=1":          "host=h PASSWORD =xxxxx",
		"host=h password=ge@heim":                      "host=h password=xxxxx",
		"Server=h;Pwd=geheim;":                         "Server=h;Pwd=xxxxx",
		"":                                             "",
	} {
		if got := URL(text); got != want {
			t.Errorf("%s is shown as %s, want %s", text, got, want)
		}
	}
}
