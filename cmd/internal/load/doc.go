// Package load makes load on a cluster: many clients that attach, publish and count, for little CPU of their own.
//
// A client is one goroutine that reads its socket; everything that is sent goes out on the caller's goroutine. cmd/internal/testkit/bench
// measures what servers cost with it, innkeeper bench what a cluster delivers.
package load
