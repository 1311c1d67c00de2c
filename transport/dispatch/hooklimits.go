package dispatch

import "time"

// The limits and defaults of rules with SourceBeforePublish.
const (
	// HookMaxTimeout limits the time for all attempts of one request together.
	HookMaxTimeout = 10 * time.Second
	// HookDefaultRetries and HookMaxRetries count the attempts after the first.
	HookDefaultRetries, HookMaxRetries = 2, 10
	// HookDefaultConcurrency limits the requests of one hook on one node.
	HookDefaultConcurrency = 256
)
