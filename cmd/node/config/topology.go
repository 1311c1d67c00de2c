package config

import "regexp"

// domainName matches the name of a failure domain. It accepts every Kubernetes label value.
var domainName = regexp.MustCompile(`^[A-Za-z0-9._-]{0,63}$`)

// topology validates the node's location.
func (c checker) topology() {
	c.domain("node.zone", c.cfg.Node.Zone, "eu-west-1a")
}

func (c checker) domain(key, name, example string) {
	if !domainName.MatchString(name) {
		c.bad(key, "%.80q is not a valid name; use up to 63 letters, digits, dots, hyphens and underscores, such as %s", name, example)
	}
}
