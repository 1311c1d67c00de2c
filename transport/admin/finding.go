package admin

// Finding is a setting that a node accepts, but that is unsafe or probably a mistake. It never contains a secret.
type Finding struct {
	Kind     string   `json:"kind"`     // stable, for programs
	Severity Severity `json:"severity"` // Warning if the deployment is unsafe or broken, otherwise Info
	Setting  string   `json:"setting"`  // the path of a setting, or the name of a variable
	Text     string   `json:"text"`     // the problem and its remedy
	// Nodes has the names of the nodes that report the finding.
	Nodes []string `json:"nodes,omitempty"`
}

// String returns the finding as one line, without its nodes.
func (f Finding) String() string { return f.Setting + ": " + f.Text }
