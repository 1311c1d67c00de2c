package doctor

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"innkeeper/actor/std/parallel"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/transport/web/probe"
)

func (d *deployment) host(context.Context) result {
	arrived := url.URL{Host: d.seen.Host}
	if !strings.EqualFold(arrived.Hostname(), d.base.Hostname()) {
		return report(warning, "the Host header arrives as %s", d.seen.Host).
			remedy("forward it unchanged, because it selects Centrifugo apps; in nginx, use proxy_set_header Host $host")
	}
	return report(passed, "the Host header arrives intact")
}

// arrives returns nil if the node receives exactly the padding of a request.
func (d *deployment) arrives(ctx context.Context, q request, padding string) error {
	seen, err := d.echo(ctx, q)
	if want, _ := probe.Digest(strings.NewReader(padding)); err == nil && seen.Digest != want {
		return &apiclient.Refusal{Text: "the content arrived changed or incomplete"}
	}
	return err
}

// publishRoute posts a probe where backends publish. Its body is not JSON, so even a node without probes would publish nothing.
func (d *deployment) publishRoute(ctx context.Context, r route, ifMissing string) result {
	const body, remedy = "innkeeper doctor", "forward POST requests on this path unchanged, unless your backends publish at another address"
	if !r.forwarded() {
		return d.notForwarded(ifMissing, r).remedy(remedy)
	}
	seen, err := d.echo(ctx, request{target: probeTarget(r.path, probe.KindEcho), body: body})
	subject := "a POST to " + d.prefix() + r.path
	lostSignature := errors.Is(err, errLostQuery) && r.path == d.served.pusherPublish.path
	switch {
	case lostSignature:
		return failure(err, remedy).about(subject)
	case err != nil:
		return failure(err, remedy).about(subject).tolerated()
	case !strings.HasSuffix(seen.Path, r.path):
		return report(failed, "%s arrives as %s", d.prefix()+r.path, seen.Path).remedy(remedy)
	}
	return report(passed, "a POST to %s reaches a node", d.prefix()+r.path)
}

func (d *deployment) longTokens(ctx context.Context) result {
	const remedy = "allow URLs and headers of 64 KB, for tokens and channel lists: large_client_header_buffers in nginx, tune.bufsize in HAProxy"
	send := func(kilobytes int) error {
		token, target := strings.Repeat("aZ09-_.xyz", 100*kilobytes), probeTarget(d.streamPath(), probe.KindEcho)
		if err := d.arrives(ctx, request{target: target + "&" + probe.Padding + "=" + token}, token); err != nil {
			return err
		}
		return d.arrives(ctx, request{target: target, header: http.Header{probe.Padding: {token}}}, token)
	}
	// A node accepts 64 KB. Many hosted load balancers have a fixed limit of 16 KB, which is enough for most apps.
	errs := parallel.Each([]int{12, 60}, send)
	switch {
	case errs[0] != nil:
		return failure(errs[0], remedy).about("a token of 12 KB")
	case errs[1] != nil:
		return failure(errs[1], remedy).about("a token of 12 KB arrives, but not one of 60 KB").tolerated()
	}
	return report(passed, "a token of 60 KB arrives intact, in the URL and in a header")
}

// largeBody is just above nginx's default limit.
const largeBody = 1100 << 10

func (d *deployment) largeRequests(ctx context.Context) result {
	body := strings.Repeat("x", largeBody)
	if err := d.arrives(ctx, request{target: probeTarget(d.batchPath(), probe.KindEcho), body: body}, body); err != nil {
		r := failure(err, "allow bodies of 16 MB, for batches: client_max_body_size in nginx")
		if r.Remedy == deadNodeRemedy {
			r.Remedy += "; Caddy also responds with 502 to a body above its max_size"
		}
		return r.about("a body of 1.1 MB").tolerated()
	}
	return report(passed, "a body of 1.1 MB arrives intact")
}

func (d *deployment) channelNames(ctx context.Context) result {
	const name = "page:https://example.com/a/../b c%2F?"
	const prefixRemedy = "strip the prefix without decoding the path, as in docs/deploy/proxies.md#serve-under-a-path-prefix"
	remedy := "forward the path without decoding or normalizing it: no path in nginx's proxy_pass, and allow encoded characters in Traefik"
	if d.prefix() != "" {
		remedy = prefixRemedy
	}
	seen, err := d.echo(ctx, request{target: probeTarget("/channels/"+url.PathEscape(name)+"/messages", probe.KindEcho)})
	switch {
	case d.unstrippedPrefix() != "":
		r := report(failed, "paths arrive with the prefix %s, where Ably's REST API and streams are not served", d.unstrippedPrefix()).remedy(prefixRemedy)
		if d.seen.App.Pusher || d.seen.App.Centrifugo { // their clients may be the only ones
			return r.tolerated()
		}
		return r
	case err != nil:
		return failure(err, remedy).about("a channel name with a slash")
	case seen.Path != "/channels/"+name+"/messages":
		return report(failed, "the channel %q arrives as the path %q", name, seen.Path).remedy(remedy)
	}
	return report(passed, "a channel name with slashes arrives intact")
}

// adminRefusal is part of the admin listener's responses to requests without a token.
const adminRefusal = "admin.tokens"

// adminRoutes asks without credentials. It recognizes the admin listener by its responses, because a website may answer any path with 200.
func (d *deployment) adminRoutes(ctx context.Context) result {
	type route struct{ path, signature string }
	var routes []route
	for _, prefix := range []string{"", "/admin", "/ops/innkeeper"} { // the last is the manual's example
		routes = append(routes, route{prefix + "/cluster", `"cluster_id"`}, route{prefix + "/v1/apps", `"keptIn"`},
			route{prefix + "/metrics", "# HELP innkeeper_"}, route{prefix + "/dashboard/", "<title>Innkeeper</title>"})
	}
	bodies, errs := parallel.Map(routes, func(r route) ([]byte, error) {
		_, body, err := d.fetch(ctx, d.anonymous, request{target: r.path})
		return body, err
	})
	var open, guarded []string
	for i, r := range routes {
		recognized, static := bytes.Contains(bodies[i], []byte(r.signature)), strings.HasSuffix(r.path, "/")
		if recognized && !static {
			open = append(open, d.prefix()+r.path)
		} else if recognized || bytes.Contains(bodies[i], []byte(adminRefusal)) {
			guarded = append(guarded, d.prefix()+r.path)
		}
	}
	const remedy = "forward this address only to node.listen, and keep node.admin_listen in a private network"
	if len(open) > 0 {
		return report(failed, "anyone can read %s", strings.Join(open, ", ")).remedy(remedy + "; set admin.tokens and admin.anonymous")
	}
	if len(guarded) > 0 {
		return report(warning, "the admin listener responds at %s", strings.Join(guarded, ", ")).remedy(remedy)
	}
	for i, err := range errs {
		if err != nil {
			return failure(err, "").about(routes[i].path + " could not be checked").tolerated()
		}
	}
	return report(passed, "no admin route responds at this address, or below /admin or /ops/innkeeper")
}
