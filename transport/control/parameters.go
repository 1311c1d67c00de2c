package control

import "path"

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
