package config

import (
	"fmt"
	"strings"
	"testing"

	"innkeeper/transport/centrifugo/settings"
)

func TestOriginPatterns(t *testing.T) {
	for _, pattern := range strings.Fields(`http* HTTPS* https:* https:/* http*.example http*://a.example *//a.example http{,s}* {https://a.example,http://b}
		https://a.example/ http*/ *.example/page a.example* localhost:* http {a.example,b.example} http*://a.example/*`) {
		compiled, err := settings.CompileOrigins([]string{pattern})
		matches, reported := compiled.Allows("https://a.example"), CheckOrigin(pattern) != ""
		if err != nil || matches == reported {
			t.Errorf("%s: matches %v, reported %v, error %v", pattern, matches, reported, err)
		}
	}
}

func TestFindings(t *testing.T) {
	const (
		strong  = "7ad3773142a6692b25b8c01e94f5d6a7"
		weak    = "hunter2-password"
		clients = "INNKEEPER_NODE_LISTEN=0.0.0.0:8080 "
		admin   = "INNKEEPER_NODE_ADMIN_LISTEN=[::]:8180 "
		cluster = "INNKEEPER_NODE_CLUSTER_LISTEN=10.0.0.1:7900 "
		pusher  = "INNKEEPER_APP_PUSHER_APP_ID=1 INNKEEPER_APP_PUSHER_KEY=a+b INNKEEPER_APP_PUSHER_SECRET="
		origins = "INNKEEPER_APP_CENTRIFUGO_ALLOWED_ORIGINS="
	)
	for _, c := range []struct{ variables, want, text string }{
		{"", "", ""},
		{clients + pusher + strong, "", ""},
		{pusher + weak, "", ""},
		{clients + pusher + weak, "weak_secret apps[0].pusher.secret", "variable INNKEEPER_APP_PUSHER_SECRET"},
		{clients + "INNKEEPER_APP_SECRET=" + weak, "weak_secret apps[0].keys[0].key", "variable INNKEEPER_APP_SECRET"},
		{"INNKEEPER_NODE_TRUSTED_PROXIES=127.0.0.1 INNKEEPER_APP_CENTRIFUGO_API_KEY=" + weak, "weak_secret apps[0].centrifugo.http_api.key", ""},
		{"INNKEEPER_NODE_EXTRA_LISTEN=:6001 INNKEEPER_APP_CENTRIFUGO_TOKEN_SECRET=" + weak, "weak_secret apps[0].centrifugo.client.token.hmac_secret_key", ""},
		{"INNKEEPER_NODE_TRUSTED_PROXIES=0.0.0.0/0", "client_address node.trusted_proxies", "forge"},

		{admin, "", ""},
		{admin + "INNKEEPER_ADMIN_TOKEN=" + strong, "ignored_variable INNKEEPER_ADMIN_TOKEN", "a token, set INNKEEPER_ADMIN_TOKENS"},
		{"INNKEEPER_ADMIN_TOKEN_FILE=/token", "ignored_variable INNKEEPER_ADMIN_TOKEN_FILE", "set INNKEEPER_ADMIN_TOKENS_FILE"},
		{"INNKEEPER_ADMIN_TOKEN=" + strong + " INNKEEPER_ADMIN_TOKENS=" + strong, "", ""},
		{admin + "INNKEEPER_ADMIN_ANONYMOUS=viewer", "open_admin admin.anonymous", "addresses and rules; set"},
		{admin + "INNKEEPER_ADMIN_ANONYMOUS=metrics INNKEEPER_ADMIN_TOKENS=" + strong, "", ""},
		{admin + "INNKEEPER_ADMIN_ANONYMOUS=none INNKEEPER_ADMIN_TOKENS=" + weak, "weak_secret admin.tokens[0]", ""},
		{"INKEEPER_ADMIN_TOKENS=" + strong, "ignored_variable INKEEPER_ADMIN_TOKENS", "mean INNKEEPER_ADMIN_TOKENS?"},
		{"innkeeper_app_secret=" + strong, "ignored_variable innkeeper_app_secret", "mean INNKEEPER_APP_SECRET?"},
		{"ZOOKEEPER_LOG_LEVEL=info INNKEEPERS=3 LOG_LEVEL=info", "", ""},
		{"INNKEEPER_TRACING_ENABLED=true OTEL_EXPORTER_OTLP_HEADERS=" + strong, "ignored_variable OTEL_EXPORTER_OTLP_HEADERS", ""},

		{cluster, "open_cluster cluster.secrets", "the cluster has no secret"},
		{cluster + "INNKEEPER_CLUSTER_SECRETS=" + strong + ",plaintext", "open_cluster cluster.secrets", "remove plaintext"},
		{cluster + "INNKEEPER_CLUSTER_SECRETS=" + strong, "", ""},

		{origins + "https://a.example,https://*.b.example:8443,*,null", "", ""},
		{origins + "https://a.example/", "unmatched_origin apps[0].centrifugo.client.allowed_origins", "final slash"},
		{origins + "a.example", "unmatched_origin apps[0].centrifugo.client.allowed_origins", ""},
		{origins + "https://a.example:443", "unmatched_origin apps[0].centrifugo.client.allowed_origins", ""},
	} {
		environ := strings.Fields(c.variables)
		if !strings.Contains(c.variables, "INNKEEPER_APP_SECRET") {
			environ = append(environ, "INNKEEPER_APP_SECRET="+strong)
		}
		_, findings, err := LoadWarned("", environ, nil)
		var got []string
		for _, f := range findings {
			got = append(got, f.Kind+" "+f.Key)
		}
		text := fmt.Sprint(findings)
		if err != nil || strings.Join(got, ", ") != c.want || !strings.Contains(text, c.text) {
			t.Errorf("%s: %v %v", c.variables, err, text)
		}
		if strings.Contains(text, strong) || strings.Contains(text, weak) {
			t.Errorf("%s: a secret is shown: %s", c.variables, text)
		}
	}
}
