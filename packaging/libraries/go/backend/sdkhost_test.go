package backend

import (
	"strings"
	"testing"
)

// scripts/sdk/go tests programs that contain the real SDK.
func TestHostsThatAblyGoWouldReplace(t *testing.T) {
	for host, short := range map[string]bool{
		"innkeeper": true, "[fd00:1:2:3:4:5:6:7]": true, "innkeeper.svc": false, "localhost": false, "[::1]": false, "10.0.0.1": false,
	} {
		urls := []string{"https://first.svc:8443", "https://" + host + ":8443"}
		for _, allow := range []bool{false, true} {
			notices := ""
			cfg := WorkConfig{Group: "g", URLs: urls, AllowShortHosts: allow, OnNotice: func(text string) { notices += text }}
			if err := cfg.complete(); err != nil {
				t.Fatal(err)
			}
			if warned := strings.Contains(notices, "job.Endpoint()"); warned != (short && !allow) {
				t.Errorf("%s with AllowShortHosts %t: the notices are %q", host, allow, notices)
			}
		}
		if replaced := avoidLearnedShortHost(urls, 1, 1) == 0; replaced != short {
			t.Errorf("%s: a learned URL is replaced: %t", host, replaced)
		}
		if avoidLearnedShortHost(urls, 2, 1) != 1 {
			t.Errorf("%s: a configured URL is replaced", host)
		}
		job := newJob(assignment{}, urls, 1)
		if isShortHost(job.Endpoint()) || (job.Endpoint() != job.Host) != short {
			t.Errorf("%s: the endpoint is %q", host, job.Endpoint())
		}
	}
}
