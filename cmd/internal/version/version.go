// Package version names the versions of Innkeeper.
package version

import "strings"

// Current is the version of this source. It ends in -dev until the commit that is released. scripts/release reads this line.
const Current = "0.8.0-dev"

// unnamed lists the releases that did not announce their version, by feature level.
var unnamed = map[int]string{1: "0.1.0", 2: "0.2.0", 3: "0.3.0", 4: "0.4.0", 5: "0.5.0", 6: "0.6.0", 7: "0.7.0"}

// Of returns the version of a node from the text and the feature level that it announces.
func Of(announced string, level int) string {
	name, ok := unnamed[level]
	placeholder := announced == "" || announced == "development" || strings.HasPrefix(strings.TrimPrefix(announced, "v"), "0.0.0-") ||
		strings.HasPrefix(announced, name+"-dev") // the sources of 0.5.0 to 0.7.0 still had the suffix
	if ok && placeholder {
		return name
	}
	return announced
}
