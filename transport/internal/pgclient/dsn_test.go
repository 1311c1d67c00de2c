package pgclient

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"innkeeper/transport/certs/certstest"
)

// describe lists the attempts of a connection string as HOST, or as HOST/NAME with TLS. It returns the error of an invalid one.
func describe(text string) string {
	d, err := ParseDSN(text)
	if err != nil {
		return err.Error()
	}
	d.Resolved()
	var list []string
	for _, a := range d.attempts() {
		if a.TLSConfig != nil {
			a.Host += "/" + a.TLSConfig.ServerName
		}
		list = append(list, a.Host)
	}
	return fmt.Sprint(list, d.RuntimeParams)
}

func TestParametersWorkOrAreRefusedByName(t *testing.T) {
	for dsn, want := range map[string]string{
		"host=db sslmode=disable keepalives=0 keepalives_idle=1 gssencmode=prefer sslcrl='' search_path=a": "[db] map[search_path:a]",
		"host=db sslmode=disable fallback_application_name=a":                                              "[db] map[application_name:a]",
		"host=db sslmode=disable fallback_application_name=a application_name=b":                           "[db] map[application_name:b]",

		"host=db hostaddr=192.0.2.1 sslmode=verify-full":          "[192.0.2.1/db] map[]",
		"host=db,db,other hostaddr=192.0.2.1,::1, sslmode=prefer": "[192.0.2.1/db 192.0.2.1 ::1/db ::1 other/other other]",
		"hostaddr=192.0.2.1,192.0.2.2 sslmode=require":            "[192.0.2.1/ 192.0.2.2/]",
		"host=/tmp hostaddr=192.0.2.1 sslmode=verify-full":        "[192.0.2.1/192.0.2.1]",
		"postgres:///shop?hostaddr=::1,192.0.2.1&sslmode=require": "[::1/ 192.0.2.1/]",
		"host=a,b hostaddr=192.0.2.1":                             "hostaddr: it must have one address for each host",
		"host=/tmp hostaddr=192.0.2.1 password=":                  "hostaddr: set host",
		"hostaddr=hunter2":                                        "hostaddr: it must be an IP address",

		"host=db gssencmode=require":                                                "gssencmode",
		"postgres://db/shop?sslcrl=/etc/hunter2.crl":                                "sslcrl",
		"host=db sslcrldir=/etc":                                                    "sslcrldir",
		"host=db requiressl=1":                                                      "requiressl: use sslmode=require",
		"host=/tmp requirepeer=postgres":                                            "requirepeer",
		"host=db oauth_client_secret=hunter2":                                       "oauth_client_secret",
		"host=db ssl_min_protocol_version=1.3":                                      "ssl_min_protocol_version",
		"host=db ssl_min_protocol_version=TLSv1.3 ssl_max_protocol_version=TLSv1.2": "ssl_max_protocol_version",
	} {
		if got := describe(dsn); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q, want %q", dsn, got, want)
		}
	}
	t.Setenv("PGGSSENCMODE", "require")
	if got := describe("host=db") + describe("host=db gssencmode=disable"); !strings.Contains(got, "gssencmode from PGGSSENCMODE") || !strings.Contains(got, "[db/db db]") {
		t.Errorf("got %q", got)
	}
}

func TestTLSSettingsKeepTheRestrictionsOfTheDSN(t *testing.T) {
	roots := certstest.File(t, t.TempDir(), "ca.pem", certstest.Root(t, "CA").PEM())
	for mode, verifies := range map[string]bool{"verify-full": true, "verify-ca": true, "prefer": false, "allow": false, "disable": false} {
		d, err := ParseDSN(fmt.Sprintf("host=db sslmode=%s sslrootcert='%s' ssl_min_protocol_version=tlsv1.3", mode, roots))
		if err != nil {
			t.Fatal(err)
		}
		d.RequireTLS(&tls.Config{InsecureSkipVerify: true})
		d.Resolved()
		for _, a := range d.attempts() {
			if c := a.TLSConfig; c.MinVersion != tls.VersionTLS13 || (c.RootCAs != nil && (!c.InsecureSkipVerify || c.VerifyPeerCertificate != nil)) != verifies {
				t.Errorf("%s: %+v", mode, c)
			}
		}
	}
}
