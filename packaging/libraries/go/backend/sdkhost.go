package backend

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
)

// Endpoint returns Host for ably.WithEndpoint. It fails for a name without a dot, which that option would turn into
// NAME.realtime.ably.net, so that Ably would receive the job's token.
func (j *Job) Endpoint() (string, error) {
	if err := checkEndpoint(j.Host); err != nil {
		return "", err
	}
	return j.Host, nil
}

// checkEndpoint follows isEndpointHostname in ably-go 1.4.
func checkEndpoint(host string) error {
	if host == "localhost" || strings.Contains(host, ".") || strings.Contains(host, "::") {
		return nil
	}
	return fmt.Errorf("ably.WithEndpoint would take the host %q for a part of Ably's own service, and send the job's token there; "+
		"use a full name in the URL, or pass Job.Host to ably.WithRealtimeHost and ably.WithRESTHost instead", host)
}

// warnOfEndpoints reports the addresses that Endpoint would refuse, if the program contains ably-go. It cannot refuse or replace them,
// because they work with the SDK's other options, and certificates and proxies need the name as it is.
func warnOfEndpoints(program *debug.BuildInfo, urls []string, warn func(string)) {
	if !slices.ContainsFunc(program.Deps, func(m *debug.Module) bool { return strings.HasPrefix(m.Path, "github.com/ably/ably-go") }) {
		return
	}
	for _, url := range urls {
		host, _, _ := splitURL(url)
		if err := checkEndpoint(host); err != nil {
			warn(err.Error())
		}
	}
}
