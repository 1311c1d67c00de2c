package terms

import (
	"crypto/tls"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target/kinds"
	"innkeeper/transport/web/redact"
)

// Rules are the dispatcher's rules. The configuration was validated: patterns compile. Files may have changed since, and apps that were
// applied to the whole cluster may name files that only other nodes have. The error says which; the rules are whole all the same, and
// requests of those that lack a file fail with its reason. read is config.TLS.Config, or knows what that read before.
func Rules(apps []config.App, read func(config.TLS) (*tls.Config, error)) (rules []dispatch.Rule, unread error) {
	for a := range apps {
		for i, r := range apps[a].Rules {
			out, err := dispatchRule(&apps[a], r, fmt.Sprintf("apps[%d].rules[%d].target.", a, i), read)
			rules, unread = append(rules, out), errors.Join(unread, err)
		}
	}
	return rules, unread
}

// dispatchRule is Rules for one rule. Its error begins with where.
func dispatchRule(app *config.App, r config.Rule, where string, read func(config.TLS) (*tls.Config, error)) (dispatch.Rule, error) {
	t := r.Target
	secure, err := read(t.TLS)
	if err != nil {
		err = fmt.Errorf("%stls.%w", where, err)
		secure = closed(err)
	}
	out := dispatch.Rule{
		ID: r.ID, App: app.ID, Source: r.Source, URL: t.URL, Format: dispatch.Format(t.Format),
		Headers: t.Headers, Secrets: t.Secrets, TLS: secure, Timeout: orZero(t.Timeout), Lanes: orZero(t.Lanes), Batch: orZero(t.BatchSize),
		ClientCert: [2]string{t.TLS.CertFile, t.TLS.KeyFile}, Kind: kinds.Of(t.URL), Settings: t.Settings(), Hook: r.BeforePublish.Policy(),
	}
	if out.Format == dispatch.Ably {
		out.Ably = dispatch.AblyForm{Single: t.Mode == "single" || t.Mode == "plain", Plain: t.Mode == "plain"}
		out.Ably.Encoding, _ = wire.ParseFormat(t.Encoding)
		out.Ably.KeyName, out.Ably.KeySecret = app.SigningKey(&t)
	}
	if r.Channels != "" {
		out.Channels = regexp.MustCompile(r.Channels)
	}
	if t.Linger != nil {
		// Stored rules have their defaults filled in, so only the value can tell the default from a choice.
		if out.Linger = *t.Linger; out.Linger == 0 || out.Linger == config.DefaultLinger && !dispatch.OnEveryNode(r.Source) {
			out.Linger = -1 // none, where zero is the dispatcher's default
		}
	}
	return out, err
}

// closed lets no connection through.
func closed(reason error) *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error { return reason }}
}

// orZero is what p points to; zero, which is the dispatcher's default, where nothing was given.
func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// ServedRules returns the enabled rules of an app, and those of its Pusher webhooks. read and unread are as in Rules. A disabled app keeps
// its rules, because its targets must learn that its channels are vacated.
//
// A rule that cannot run is omitted if it has a cursor, which keeps its position. Any other gets a stand-in whose requests all fail.
func ServedRules(app *definition.App, webhooks []WebhookRule, read func(config.TLS) (*tls.Config, error)) (rules []dispatch.Rule, unread error) {
	signers := app.Signers()
	for _, r := range app.Rules {
		if !r.Enabled() || r.Err != nil && !dispatch.OnEveryNode(r.Source) {
			continue
		}
		if r.Err != nil {
			r.Rule = standIn(r.Rule)
		}
		out, err := dispatchRule(&signers, r.Rule, fmt.Sprintf("apps[%s].rules[%d].target.", app.ID, len(rules)), read)
		if row := r.Row; row != nil {
			out.After, out.GapFrom, out.Since, out.Resumed = row.After, row.GapFrom, row.CreatedMs, row.ResumedMs
		}
		if r.Err != nil {
			out.Unusable = r.Err.Error()
		}
		rules, unread = append(rules, out), errors.Join(unread, err)
	}
	for _, w := range webhooks {
		if !slices.ContainsFunc(rules, func(r dispatch.Rule) bool { return r.ID == w.ID }) {
			out, err := dispatchRule(&signers, w.Rule, fmt.Sprintf("pusher webhook %s of app %s: ", redact.URL(w.Target.URL), app.ID), read)
			out.Format, out.Pusher, out.After, out.Since = dispatch.Pusher, w.endpoint, w.After, w.SinceMs
			out.Receiver = w.receiver()
			rules, unread = append(rules, out), errors.Join(unread, err)
		}
	}
	return rules, unread
}

// standIn returns a valid rule that selects at least the messages of an invalid one. Its URL is never contacted.
func standIn(r config.Rule) config.Rule {
	orAll := func(pattern string) string {
		if _, err := regexp.Compile(pattern); err != nil {
			return ""
		}
		return pattern
	}
	out := config.Rule{ID: r.ID, Source: r.Source, Channels: orAll(r.Channels), Target: config.Target{URL: "http://unusable.invalid", Format: string(dispatch.Innkeeper)}}
	if r.Target.Format == string(dispatch.Ably) { // such a hook checks fewer kinds of messages
		out.Target.Format = r.Target.Format
	}
	out.BeforePublish = config.BeforePublish{OnFailure: r.BeforePublish.OnFailure, Retries: new(0), ChatRooms: orAll(r.BeforePublish.ChatRooms)}
	return out
}
