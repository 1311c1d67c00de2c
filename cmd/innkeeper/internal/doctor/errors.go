package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/transport/web/probe"
)

var (
	errLostQuery = errors.New("a proxy drops the query of requests, which carries credentials, signatures and options")
	// errIgnoredProbe means that a node has served a probe as an ordinary request.
	errIgnoredProbe = fmt.Errorf("the node is of a version that this command does not support, or %w", errLostQuery)
)

func fromNode(res *http.Response) bool {
	return res.Header.Get(probe.Header) != "" || res.Header.Get("X-Ably-Serverid") != ""
}

// refusalOf returns nil if a probe was served.
func refusalOf(res *http.Response, body []byte) error {
	probed, overloaded := res.Header.Get(probe.Header) != "", res.StatusCode == http.StatusTooManyRequests || res.StatusCode >= 500
	switch {
	case probed && res.StatusCode == http.StatusOK:
		return nil
	case !probed && !overloaded && fromNode(res):
		return errIgnoredProbe
	}
	return statusError(res.StatusCode, body)
}

// statusError quotes the message of a node, but not the error page of a proxy.
func statusError(status int, body []byte) error {
	var said struct{ Error struct{ Message string } }
	text := fmt.Sprintf("status %d (%s)", status, http.StatusText(status))
	if json.Unmarshal(body, &said) == nil && said.Error.Message != "" {
		text = fmt.Sprintf("status %d: %s", status, said.Error.Message)
	}
	if strings.Contains(text, probe.LostQuery) {
		return errLostQuery
	}
	return &apiclient.Refusal{Status: status, Text: text}
}

const (
	deadNodeRemedy  = "check that the nodes are ready and that the proxy reaches their node.listen; use health checks, so that it avoids failed nodes"
	rateLimitRemedy = "raise the rate limit of the proxy or the node, or allow bursts; many clients can share an address, and all reconnect simultaneously after a restart"
)

// statusRemedy returns "" unless a status has the same cause for any kind of request.
func statusRemedy(status int) string {
	const firstOfCloudflare, lastOfCloudflare = 520, 524
	unreachableOrigin := status >= firstOfCloudflare && status <= lastOfCloudflare
	switch {
	case status == http.StatusTooManyRequests:
		return rateLimitRemedy
	case status == http.StatusServiceUnavailable:
		return "if the proxy has a rate limit, such as nginx's limit_req, raise it or allow bursts; otherwise " + deadNodeRemedy
	case status == http.StatusBadGateway || status == http.StatusGatewayTimeout || unreachableOrigin:
		return deadNodeRemedy
	}
	return ""
}

// causeRemedy returns the remedy that follows from an error alone, or "" if that depends on the check.
func causeRemedy(err error) string {
	if errors.Is(err, errLostQuery) {
		return "forward the query: in nginx, use proxy_pass without a path, or with $request_uri instead of $uri or $1"
	}
	if refusal, refused := errors.AsType[*apiclient.Refusal](err); refused {
		return statusRemedy(refusal.Status)
	}
	return ""
}

// failure describes an error. The check's own remedy applies only if the error does not reveal its cause.
func failure(err error, remedy string) result {
	if cause := causeRemedy(err); cause != "" {
		if withURL, ok := errors.AsType[*url.Error](err); ok {
			err = withURL.Err // the URL can contain a token of 60 KB
		}
		return result{Status: failed, Detail: err.Error(), Remedy: cause, explained: true}
	}
	if _, refused := errors.AsType[*apiclient.Refusal](err); refused {
		return report(failed, "%v", err).remedy(remedy)
	}
	problem, general, _ := strings.Cut(apiclient.WithRemedy(err).Error(), "\n")
	if errors.Is(err, context.DeadlineExceeded) {
		remedy = "check whether a node or the proxy is overloaded or hangs"
	}
	return report(failed, "%s", problem).remedy(cmp.Or(remedy, general))
}
