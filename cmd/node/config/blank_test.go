package config

import (
	"strings"
	"testing"
)

// TestEmptyTextOpensNothing: a variable or secret that is empty by mistake does not turn a protection off.
func TestEmptyTextOpensNothing(t *testing.T) {
	empty := secretFile(t, "\n")
	const token, tokens = "a-token-that-is-long", "admin: {tokens: [a-token-that-is-long]}"
	target := "apps: [{id: a, keys: [{key: a.b:c}], rules: [{id: r, source: channel.state, target: {url: 'http://a/', secrets: '${EMPTY}'}}]}]"
	for name, c := range map[string]struct {
		file     string
		variable string
		flags    map[string]string
		want     string // "" if the node starts
	}{
		"tokens of the file":                      {tokens + app, "INNKEEPER_ADMIN_TOKENS=", nil, "admin.tokens (variable INNKEEPER_ADMIN_TOKENS): is empty, so the admin address would not accept the configured tokens; write a value, or remove the variable"},
		"tokens of the file, and a comma":         {tokens + app, "INNKEEPER_ADMIN_TOKENS= ,", nil, "admin.tokens (variable INNKEEPER_ADMIN_TOKENS): is empty"},
		"tokens of the file, and a flag":          {tokens + app, "", map[string]string{"admin.tokens": ""}, "admin.tokens (flag --admin.tokens): is empty"},
		"tokens of a variable, and a flag":        {app, "INNKEEPER_ADMIN_TOKENS=" + token, map[string]string{"admin.tokens": ""}, "admin.tokens (flag --admin.tokens): is empty"},
		"a file of tokens":                        {app, "INNKEEPER_ADMIN_TOKENS_FILE=" + empty, nil, "admin.tokens (variable INNKEEPER_ADMIN_TOKENS_FILE): is empty"},
		"tokens that the file refers to":          {"admin: {tokens: '${EMPTY}'}" + app, "EMPTY=", nil, "admin.tokens: refers to an empty value, so"},
		"cluster secrets":                         {app, "INNKEEPER_CLUSTER_SECRETS=", nil, "cluster.secrets (variable INNKEEPER_CLUSTER_SECRETS): is empty, so every node could join"},
		"a file of cluster secrets":               {app, "INNKEEPER_CLUSTER_SECRETS_FILE=" + empty, nil, "cluster.secrets (variable INNKEEPER_CLUSTER_SECRETS_FILE): is empty"},
		"cluster secrets that the file refers to": {"cluster: {secrets: '${file:" + empty + "}'}" + app, "", nil, "cluster.secrets: refers to an empty value"},
		"authorities of operators":                {app, "INNKEEPER_NODE_ADMIN_TLS_CLIENT_CA_FILE=", nil, "node.admin_tls.client_ca_file (variable"},
		"what is shown without a token":           {"admin: {anonymous: none}" + app, "INNKEEPER_ADMIN_ANONYMOUS=", nil, "admin.anonymous (variable"},
		"secrets that sign webhooks":              {target, "EMPTY=", nil, "apps[0].rules[0].target.secrets: refers to an empty value"},

		// As in the first release.
		"no tokens anywhere":         {app, "INNKEEPER_ADMIN_TOKENS=", nil, ""},
		"no tokens, but a comma":     {app, "INNKEEPER_ADMIN_TOKENS= ,", nil, ""},
		"no tokens, and a flag":      {app, "", map[string]string{"admin.tokens": ""}, ""},
		"no tokens, as the file has": {"admin: {tokens: []}" + app, "INNKEEPER_ADMIN_TOKENS=", nil, ""},
		"empty lists in the file":    {"admin: {tokens: []}\ncluster: {secrets: []}" + app, "", nil, ""},
	} {
		cfg, warnings, err := LoadWarned(write(t, c.file), []string{c.variable}, c.flags)
		switch {
		case c.want == "" && err != nil:
			t.Errorf("%s: %v", name, err)
		case c.want == "" && len(cfg.Admin.Tokens) > 0:
			t.Errorf("%s: has tokens", name)
		case c.want == "" && strings.Contains(c.variable, "TOKENS") && len(warnings) != 1:
			t.Errorf("%s: warnings %v, want one", name, warnings)
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
	base := Default()
	base.Admin.Tokens = []string{token}
	if _, err := Override(base, []string{"INNKEEPER_ADMIN_TOKENS="}, nil); err == nil {
		t.Error("an empty variable removes the tokens that a program sets")
	}
}
