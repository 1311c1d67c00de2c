package backend

import (
	"runtime/debug"
	"strings"
	"testing"
)

func TestHostsThatAblyGoWouldReplace(t *testing.T) {
	withSDK := &debug.BuildInfo{Deps: []*debug.Module{{Path: "github.com/ably/ably-go"}}}
	for host, safe := range map[string]bool{
		"innkeeper": false, "[fd00:1:2:3:4:5:6:7]": false, "innkeeper.svc": true, "localhost": true, "[::1]": true, "10.0.0.1": true,
	} {
		urls, warned := []string{"https://" + host + ":8443"}, false
		warnOfEndpoints(withSDK, urls, func(string) { warned = true })
		warnOfEndpoints(&debug.BuildInfo{}, urls, func(text string) { t.Errorf("a program without the SDK is warned: %s", text) })
		job := newJob(assignment{}, urls, 0)
		endpoint, err := job.Endpoint()
		if job.Host != strings.Trim(host, "[]") || (endpoint == job.Host) != safe || (err == nil) != safe || warned == safe {
			t.Errorf("%s: Host is %q, Endpoint returns %q, %v, and warned is %v", host, job.Host, endpoint, err, warned)
		}
	}
}
