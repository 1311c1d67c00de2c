package control

import "path"

// Warned is embedded in an answer that can carry warnings about its request.
type Warned struct {
	Warnings []string `json:"warnings,omitempty"`
}

func (w *Warned) setWarnings(warnings []string) { w.Warnings = warnings }

// SetWarnings adds warnings to an answer that points to a struct with Warned. It leaves others unchanged, such as lists and downloads.
func SetWarnings(answer any, warnings []string) {
	if a, ok := answer.(interface{ setWarnings([]string) }); ok {
		a.setWarnings(warnings)
	}
}

// parameter is a parameter in openapi.json, or a reference to a shared one.
type parameter struct {
	Name, In string
	Ref      string `json:"$ref"`
}

func queryNames(list []parameter, shared map[string]parameter) (names []string) {
	for _, p := range list {
		if p.Ref != "" {
			p = shared[path.Base(p.Ref)]
		}
		if p.In == "query" {
			names = append(names, p.Name)
		}
	}
	return names
}
