package backend

import (
	"fmt"
	"slices"
	"strings"
)

// Endpoint returns Host in the form that ably.WithEndpoint needs. That option turns a host without a dot into HOST.realtime.ably.net, so
// Endpoint gives such a host a final dot. The resolver then uses neither search domains nor /etc/hosts, so configure a full name or an
// address where those are needed, as in Kubernetes.
// Host itself gets no dot for the same reason, and because a changed name can fail a certificate or the routing of a proxy.
func (j *Job) Endpoint() string {
	if isShortHost(j.Host) {
		return j.Host + "."
	}
	return j.Host
}

// isShortHost reports whether ably.WithEndpoint would replace a host. It follows isEndpointHostname in ably-go 1.4.
func isShortHost(host string) bool {
	return host != "localhost" && !strings.Contains(host, ".") && !strings.Contains(host, "::")
}

func hasShortHost(url string) bool {
	host, _, _ := splitURL(url)
	return isShortHost(host)
}

// warnAboutShortHosts reports the first configured URL whose host has no dot.
// It only warns, because programs that pass Host to other options work, and the use of WithEndpoint cannot be detected reliably. A program
// that ignores the warning never works, and sends Ably a token that is limited to one channel of a private host.
func (c *WorkConfig) warnAboutShortHosts() {
	i := slices.IndexFunc(c.URLs, hasShortHost)
	if i < 0 || c.AllowShortHosts {
		return
	}
	host, _, _ := splitURL(c.URLs[i])
	c.OnNotice(fmt.Sprintf("the host %q has no dot, so ably.WithEndpoint(job.Host) would send the job's token to Ably's own service; "+
		"pass job.Endpoint() to that option instead, and set WorkConfig.AllowShortHosts to silence this warning", host))
}

// avoidLearnedShortHost returns the index of the URL that a job gets. The first configured entries of urls come from the configuration. The
// warning does not cover the others, so a configured URL replaces one of them whose host is short.
func avoidLearnedShortHost(urls []string, configured, node int) int {
	learnedAndShort := node >= configured && hasShortHost(urls[node])
	full := slices.IndexFunc(urls[:configured], func(url string) bool { return !hasShortHost(url) })
	if learnedAndShort && full >= 0 {
		return full
	}
	return node
}
