package api

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

// TestCompatibilityPage compares the methods in the table of supported features with those of the API.
func TestCompatibilityPage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/centrifugo-compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for _, list := range regexp.MustCompile(`(?m)(?:^\| Server API \||the API methods) .*$`).FindAll(page, -1) {
		for _, m := range regexp.MustCompile("`([a-z_]+)`").FindAllSubmatch(list, -1) {
			documented = append(documented, string(m[1]))
		}
	}
	served := []string{"batch"}
	for _, m := range methods {
		if m.name != "rpc" { // it only reports that there are no extensions
			served = append(served, m.name)
		}
	}
	slices.Sort(documented)
	if slices.Sort(served); !slices.Equal(documented, served) {
		t.Errorf("the page lists the methods %v, and the API has %v", documented, served)
	}
}
