package main

import (
	"strings"
	"testing"
)

func TestCheckFindsCallsThatAPlatformLacks(t *testing.T) {
	if problems, err := check("./testdata/unixonly", "darwin/arm64"); err != nil || len(problems) != 0 {
		t.Errorf("macOS: %v, %v; want no problems", problems, err)
	}
	problems, err := check("./testdata/unixonly", "windows/amd64")
	if err != nil || len(problems) != 1 || !strings.Contains(problems[0].Error(), "syscall.Flock") {
		t.Errorf("Windows: %v, %v; want one problem that names syscall.Flock", problems, err)
	}
}
