// Package parallel calls a function for all items concurrently, for example to ask every node.
package parallel

import "sync"

// Map calls f in one goroutine per item, and waits for all calls. The results and the errors have the order of the items.
func Map[T, R any](items []T, f func(T) (R, error)) ([]R, []error) {
	results, errs := make([]R, len(items)), make([]error, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { results[i], errs[i] = f(item) })
	}
	calls.Wait()
	return results, errs
}

// Each is Map for a function that returns only an error.
func Each[T any](items []T, f func(T) error) []error {
	_, errs := Map(items, func(item T) (struct{}, error) { return struct{}{}, f(item) })
	return errs
}
