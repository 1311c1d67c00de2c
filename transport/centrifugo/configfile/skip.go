package configfile

import (
	"fmt"
	"slices"
)

// skipOption is Innkeeper's own option, which leaves out the namespaces with an unsupported subscription_type.
const skipOption = "skip_unsupported_namespaces"

// takeSkipOption removes the option from the file and the variables, and reports whether it is on.
func takeSkipOption(doc map[string]any, env variables) bool {
	value := doc[skipOption]
	if text, ok := env.values[skipOption]; ok {
		value = text
	}
	delete(doc, skipOption)
	delete(env.values, skipOption)
	return isSet(value)
}

// skipUnsupportedNamespaces removes map and shared poll namespaces. Their channels are then refused like those of any unknown namespace.
func (c *conversion) skipUnsupportedNamespaces(doc map[string]any) {
	list, ok := get(doc, "channel.namespaces").([]any)
	if !ok {
		return
	}
	put(doc, "channel.namespaces", slices.DeleteFunc(list, func(item any) bool {
		namespace, _ := item.(map[string]any)
		kind := namespace["subscription_type"]
		if !isSet(kind) || kind == "stream" {
			return false
		}
		c.warn(fmt.Sprint("channel.namespaces.", namespace["name"]), "is skipped, because the subscription_type %v is not supported; its channels are refused as unknown", kind)
		return true
	}))
}
