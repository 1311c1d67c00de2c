package config

import (
	"regexp"
	"strings"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target/kinds"
	"innkeeper/transport/errcode"
)

// BeforePublish holds the settings of a rule with the source channel.before_publish.
type BeforePublish struct {
	OnFailure        string `koanf:"on_failure" help:"What happens to a publish if the hook returns no valid verdict in time: reject or publish. Default: reject." example:"publish" reload:"yes"`
	Retries          *int   `koanf:"retries" help:"Additional attempts after a 5xx status or a connection failure, 0 to 10. Default: 2." example:"0" reload:"yes"`
	RetryRateLimited bool   `koanf:"retry_rate_limited" help:"Also retry after status 429." reload:"yes"`
	ChatRooms        string `koanf:"chat_rooms" help:"Check only chat rooms whose name matches this RE2 regular expression. Default: every channel that the rule selects." example:"\"^public-\"" reload:"yes"`
}

// fill sets the defaults of a rule.
func (r *Rule) fill() {
	if r.Source == dispatch.SourceBeforePublish {
		preset(&r.Target.Lanes, dispatch.HookDefaultConcurrency)
	}
	if t := &r.Target; t.Format == "" && r.Source == dispatch.SourceChannelState {
		t.Format = string(dispatch.DefaultFormat(t.URL))
	}
	if kind := kinds.Of(r.Target.URL); kind != nil && kind.DefaultBatch > 0 {
		preset(&r.Target.BatchSize, kind.DefaultBatch)
	}
	r.Target.fill()
}

// Policy returns the settings of a validated rule in the form that package hook uses.
func (b *BeforePublish) Policy() dispatch.HookPolicy {
	p := dispatch.HookPolicy{Retries: dispatch.HookDefaultRetries, RetryRateLimited: b.RetryRateLimited, PublishOnFailure: b.OnFailure == "publish"}
	if b.Retries != nil {
		p.Retries = *b.Retries
	}
	if b.ChatRooms != "" {
		p.Rooms = regexp.MustCompile(b.ChatRooms)
	}
	return p
}

// hook checks what is specific to before-publish hooks.
func (c ruleChecker) hook(at string, rule *Rule) {
	b, t := &rule.BeforePublish, &rule.Target
	if rule.Source != dispatch.SourceBeforePublish {
		if *b != (BeforePublish{}) {
			c.bad(at+".before_publish", "applies only to the source %s; remove it, or change the source", dispatch.SourceBeforePublish)
		}
		return
	}
	if b.OnFailure != "" {
		c.oneOf(at+".before_publish.on_failure", b.OnFailure, "reject", "publish")
	}
	if n := b.Retries; n != nil && (*n < 0 || *n > dispatch.HookMaxRetries) {
		c.bad(at+".before_publish.retries", "%d is out of range; it must be from 0 to %d", *n, dispatch.HookMaxRetries)
	}
	if _, err := regexp.Compile(b.ChatRooms); err != nil {
		c.coded(errcode.BadRegexp, at+".before_publish.chat_rooms", "%q is not a regular expression (%s); use RE2 syntax",
			b.ChatRooms, strings.TrimPrefix(err.Error(), "error parsing regexp: "))
	}

	at += ".target"
	if scheme, _, _ := strings.Cut(strings.ToLower(t.URL), ":"); !c.has(at+".url") && scheme != "http" && scheme != "https" && scheme != "lambda" {
		c.bad(at+".url", "has the scheme %q; a before-publish hook must use http, https or lambda", scheme)
	} else if t.Format == string(dispatch.CloudEvents) {
		c.bad(at+".format", "a before-publish hook does not support cloudevents; write innkeeper or ably")
	}
	if d := t.Timeout; d != nil && *d > dispatch.HookMaxTimeout && !c.has(at+".timeout") {
		c.bad(at+".timeout", "%v is too long for a before-publish hook, because publishers wait for it; it must be at most %v", *d, dispatch.HookMaxTimeout)
	}
	if t.Mode == "plain" || t.Encoding == "msgpack" {
		c.bad(at, "a before-publish hook always receives a JSON request; remove mode and encoding")
	}
	if t.AWS.Async {
		c.bad(at+".aws.async", "cannot be used with a before-publish hook, which needs the function's result; remove it")
	}
}
