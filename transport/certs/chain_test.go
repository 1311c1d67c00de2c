package certs

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/transport/certs/certstest"
)

func loadChain(t *testing.T, dir string, leaf *certstest.Certificate, rest ...*certstest.Certificate) *Set {
	t.Helper()
	cert, key := leaf.Write(t, dir)
	text := leaf.PEM()
	for _, c := range rest {
		text = slices.Concat(text, c.PEM())
	}
	certstest.File(t, dir, "tls.crt", text)
	s, err := Files{Cert: cert, Key: key}.Load()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestWholeChainIsValidated(t *testing.T) {
	now, root := time.Now(), certstest.Root(t, "root")
	good := root.Authority(t, "intermediate")
	expired := root.AuthorityUntil(t, "old", now.Add(-time.Hour))
	early := root.AuthorityUntil(t, "early", now.AddDate(1, 0, 0))
	below := expired.Authority(t, "below")
	expiredRoot := (*certstest.Certificate)(nil).AuthorityUntil(t, "old root", now.Add(-time.Hour))
	type list = []*certstest.Certificate
	for name, c := range map[string]struct {
		signer *certstest.Certificate
		served list
		want   string
	}{
		"valid":                       {good, list{good, root}, ""},
		"expired intermediate":        {expired, list{expired}, `"CN=old" in`},
		"expired second intermediate": {below, list{below, expired}, `"CN=old" in`},
		"intermediate not yet valid":  {early, list{early}, "valid only from"},
		"intermediate with a new key": {good, list{root.Authority(t, "intermediate")}, "not signed with the key"},
		"unrelated expired extra":     {good, list{good, expired}, ""},
		"expired copy of the root":    {expiredRoot, list{expiredRoot}, ""},
	} {
		err := loadChain(t, t.TempDir(), c.signer.Issue(t, "server"), c.served...).Valid(now)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestKeeperFollowsTheWholeChain(t *testing.T) {
	now, root, dir := time.Now(), certstest.Root(t, "root"), t.TempDir()
	ending := root.AuthorityUntil(t, "ending", now.Add(time.Hour))
	working := loadChain(t, dir, ending.Until(t, "server", now.AddDate(0, 0, 80)), ending)
	var log bytes.Buffer
	k := New(working, slog.New(slog.NewTextHandler(&log, nil)))
	if _, until := k.Validity(); !until.Equal(ending.NotAfter) {
		t.Errorf("valid until %v, want the intermediate's %v", until, ending.NotAfter)
	}

	expired := root.AuthorityUntil(t, "expired", now.Add(-time.Hour))
	loadChain(t, dir, expired.Issue(t, "server"), expired)
	k.look(now)
	k.look(now)
	if !k.Has(working) {
		t.Error("a chain with an expired intermediate replaced a working one")
	}
	for _, want := range []string{`subject="CN=ending"`, "CN=expired"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log does not mention %s:\n%s", want, &log)
		}
	}
}
