package process

import (
	"runtime/debug"
	"slices"
	"strings"
)

// Integration reports whether the build has the tag integration. With a constant, each tier would compile every package that imports
// this one again.
var Integration = hasBuildTag("integration")

func hasBuildTag(tag string) bool {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		panic("process: the program has no build information")
	}
	return slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), tag)
	})
}
