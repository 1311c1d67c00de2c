package redact

import "testing"

func TestPathsAreHidden(t *testing.T) {
	for url, want := range map[string]string{
		"https://u:password@a.example/events?token=abc": "https://u:xxxxx@a.example/xxxxx",
		"https://a.example?hidden=1":                    "https://a.example/xxxxx",
		"https://a.example/":                            "https://a.example/",
		"kafka://a:9092,b:9092/topic":                   "kafka://a:9092,b:9092/xxxxx",
		"a.example/hook?next=https://b.example":         "a.example/xxxxx",
		"grpc://backend:9000":                           "grpc://backend:9000",
	} {
		if got := WithoutPath(url); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for message, want := range map[string]string{
		`tls: is set, but "http://a.example/hook/1" is not encrypted`: `tls: is set, but "http://a.example/xxxxx" is not encrypted`,
		`"a.example/hook" is not a URL`:                               `"a.example/xxxxx" is not a URL`,
		`no channel "chat:a/b" in /v1/apps`:                           `no channel "chat:a/b" in /v1/apps`,
	} {
		if got := Paths(message); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
