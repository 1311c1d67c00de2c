package api

import (
	"cmp"
	"fmt"
	"strings"

	"innkeeper/transport/dispatch"
)

// ablyHookSuffix ends the types of Ably's before-publish rules.
const ablyHookSuffix = "/before-publish"

// ablyHook has the fields that Ably's before-publish rules add.
type ablyHook struct {
	ChatRoomFilter      *string
	BeforePublishConfig struct {
		RetryTimeout                        int // milliseconds
		MaxRetries                          *int
		FailedAction, TooManyRequestsAction string
	}
}

// translate turns the translation of a plain HTTP or Lambda rule into a hook.
func (h *ablyHook) translate(rule object) error {
	c := &h.BeforePublishConfig
	settings := object{"on_failure": strings.ToLower(c.FailedAction)}.compact()
	if c.MaxRetries != nil {
		settings["retries"] = *c.MaxRetries
	}
	switch c.TooManyRequestsAction {
	case "":
	case "RETRY", "FAIL":
		settings["retry_rate_limited"] = c.TooManyRequestsAction == "RETRY"
	default:
		return invalidField("beforePublishConfig.tooManyRequestsAction", "is %q; it must be RETRY or FAIL", c.TooManyRequestsAction)
	}
	// Ably checks chat rooms only. A body without a filter keeps the stored one, unless it replaces the target.
	if filter := h.ChatRoomFilter; filter != nil {
		settings["chat_rooms"] = cmp.Or(strings.TrimSuffix(strings.TrimPrefix(*filter, "/"), "/"), ".")
	} else if rule["target"] != nil {
		settings["chat_rooms"] = "."
	}

	target, _ := rule["target"].(map[string]any)
	if target == nil {
		target = map[string]any{}
	}
	delete(target, "mode")
	if aws, ok := target["aws"].(map[string]any); ok {
		delete(aws, "async")
	}
	if c.RetryTimeout != 0 {
		target["timeout"] = fmt.Sprintf("%dms", c.RetryTimeout)
	}
	rule["source"], rule["before_publish"], rule["target"] = dispatch.SourceBeforePublish, settings, target
	return nil
}
