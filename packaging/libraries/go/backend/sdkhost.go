package backend

import (
	"fmt"
	"iter"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// ably.WithEndpoint turns a host without a dot into HOST.realtime.ably.net, so Ably would receive the job's token. The SDK's other options
// accept such a host, and certificates and proxies need it unchanged. Therefore only programs that call WithEndpoint are restricted.

// callsWithEndpoint reports whether the program contains the closure that ably.WithEndpoint returns. The linker omits it unless it is used.
var callsWithEndpoint = sync.OnceValue(func() bool { return linksFunction(".WithEndpoint.", "/ably/options.go") })

// linksFunction reports whether the program has a function with a part of a name, from a file with a suffix.
func linksFunction(name, fileSuffix string) bool {
	for f := range linkedFunctions() {
		if !strings.Contains(f.Name(), name) {
			continue
		}
		if file, _ := f.FileLine(f.Entry()); strings.HasSuffix(file, fileSuffix) {
			return true
		}
	}
	return false
}

// linkedFunctions yields the program's functions, from the last to the first. It uses the table for stack traces, which stripping preserves.
func linkedFunctions() iter.Seq[*runtime.Func] {
	return func(yield func(*runtime.Func) bool) {
		last, _, _, _ := runtime.Caller(0)
		for step := uintptr(1 << 16); step > 0; step /= 2 {
			for runtime.FuncForPC(last+step) != nil {
				last += step
			}
		}
		// A large program can have several sections of code, with padding between them.
		const maxPadding = 1 << 16
		for pc := last; pc > 0 && last-pc < maxPadding; pc-- {
			f := runtime.FuncForPC(pc)
			if f == nil {
				continue
			}
			pc, last = f.Entry(), f.Entry()
			if !yield(runtime.FuncForPC(pc)) { // f may have been inlined
				return
			}
		}
	}
}

// hostGuard reports whether Job.Host must be safe for ably.WithEndpoint. It is called only for a host that is not.
type hostGuard func() bool

// guardsHosts is the hostGuard of a worker.
func (c *WorkConfig) guardsHosts() bool { return !c.AllowShortHosts && callsWithEndpoint() }

// allows follows isEndpointHostname in ably-go 1.4.
func (guarded hostGuard) allows(url string) bool {
	host, _, _ := splitURL(url)
	return host == "localhost" || strings.Contains(host, ".") || strings.Contains(host, "::") || !guarded()
}

// check validates the configured URLs.
func (guarded hostGuard) check(urls []string) error {
	for _, url := range urls {
		if !guarded.allows(url) {
			host, _, _ := splitURL(url)
			return fmt.Errorf("the host %q has no dot, so ably.WithEndpoint, which this program calls, would send the tokens of jobs to Ably's own service; "+
				"use a full name or an IPv4 address in the URL, or set WorkConfig.AllowShortHosts if Job.Host is never passed to that option", host)
		}
	}
	return nil
}

// choose returns node, or a configured one if the worker has learned an address that is not allowed. That address then becomes a fallback
// host, which the SDK uses unchanged.
func (guarded hostGuard) choose(urls []string, node int) int {
	if guarded.allows(urls[node]) {
		return node
	}
	return slices.IndexFunc(urls, guarded.allows)
}
