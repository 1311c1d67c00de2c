// Package std groups the small helpers that extend Go's standard library. They know nothing about the product, and every package may import
// them. Look here before you write a helper, and add one only when several packages need it.
//
//   - Waiting: sleep, tick, backoff and tokenbucket.
//   - Goroutines: wakeup, parallel and stack.
//   - Sets: keyset and activeset.
//   - Files and text: durable and plural.
package std
