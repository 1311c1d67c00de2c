//go:build integration

package process

// Integration reports whether the build has the tag integration.
const Integration = true
