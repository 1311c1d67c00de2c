package terms

import (
	"crypto/tls"
	"errors"
	"fmt"
	"regexp"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target/kinds"
)

// Rules are the dispatcher's rules. The configuration was validated: patterns compile. Files may have changed since, and apps that were
// applied to the whole cluster may name files that only other nodes have. The error says which; the rules are whole all the same, and
// requests of those that lack a file fail with its reason. read is config.TLS.Config, or knows what that read before.
func Rules(apps []config.App, read func(config.TLS) (*tls.Config, error)) (rules []dispatch.Rule, unread error) {
	for a := range apps {
		list, err := AppRules(&apps[a], fmt.Sprintf("apps[%d]", a), read)
		rules, unread = append(rules, list...), errors.Join(unread, err)
	}
	return rules, unread
}

// AppRules is Rules for one app, which errors call name.
func AppRules(app *config.App, name string, read func(config.TLS) (*tls.Config, error)) (rules []dispatch.Rule, unread error) {
	for i, r := range app.Rules {
		t := r.Target
		secure, err := read(t.TLS)
		if err != nil {
			err = fmt.Errorf("%s.rules[%d].target.tls.%w", name, i, err)
			secure, unread = closed(err), errors.Join(unread, err)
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
		rules = append(rules, out)
	}
	return rules, unread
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

// Made is a rule of the log as rules are served. unread and read are as in Rules; err says that the rule cannot be served.
func Made(app config.App, one *auth.Rule, read func(config.TLS) (*tls.Config, error)) (made dispatch.Rule, unread, err error) {
	rule, err := ruleOf(app, one)
	if err != nil {
		return made, nil, err
	}
	app.Rules = []config.Rule{rule}
	list, unread := Rules([]config.App{app}, read)
	made = list[0]
	made.After, made.GapFrom, made.Since, made.Resumed = one.After, one.GapFrom, one.CreatedMs, one.ResumedMs
	return made, unread, nil
}

// ruleOf is a rule of the log as the configuration has it.
func ruleOf(app config.App, r *auth.Rule) (config.Rule, error) {
	given, err := readRecord(r.Config)
	if err != nil {
		return config.Rule{}, err
	}
	rule, problems := config.KeptRule(app, given)
	if len(problems) > 0 {
		return rule, errors.New(problems[0].String())
	}
	return rule, nil
}

// Level3Feature is config.Rule.Level3Feature for a rule of the log, whether or not the rule is valid.
func Level3Feature(r *auth.Rule) string {
	given, err := readRecord(r.Config)
	if err != nil {
		return ""
	}
	rule, _ := config.KeptRule(config.App{}, given)
	return rule.Level3Feature()
}

// Lifecycles says which apps of the configuration ask for openings and closings of channels.
func Lifecycles(apps []config.App) map[string]bool {
	asks := map[string]bool{}
	for _, a := range apps {
		asks[a.ID] = a.Lifecycle
		for _, r := range a.Rules {
			asks[a.ID] = asks[a.ID] || r.Source == dispatch.SourceChannelLifecycle
		}
	}
	return asks
}
