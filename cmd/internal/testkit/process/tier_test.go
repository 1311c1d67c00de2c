//go:build integration

package process

import "testing"

// Without this, the slow tier could pass by skipping its tests.
func TestBuildTagSelectsTheTier(t *testing.T) {
	if !Integration || hasBuildTag("integ") {
		t.Errorf("Integration is %t, and a prefix of the tag matches: %t", Integration, hasBuildTag("integ"))
	}
}
