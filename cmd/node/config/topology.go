package config

import "regexp"

// domainName matches the name of a failure domain. It accepts every Kubernetes label value.
var domainName = regexp.MustCompile(`^[A-Za-z0-9._-]{0,63}$`)

// topology validates the node's location and the goals that depend on it.
func (c checker) topology() {
	n, cl := &c.cfg.Node, &c.cfg.Cluster
	c.domain("node.zone", n.Zone, "eu-west-1a")
	c.domain("node.region", n.Region, "eu-west-1")
	c.domain("cluster.preferred_region", cl.PreferredRegion, "eu-west-1")
	if cl.Survive != "" {
		c.oneOf("cluster.survive", cl.Survive, "zone", "region")
	}
	switch {
	case n.Region != "" && n.Zone == "":
		c.bad("node.zone", "is required when node.region is set; if region %.80q has no zones, use the same name, such as a, on all of its nodes", n.Region)
	case n.Region == "" && cl.Survive == "region":
		c.bad("node.region", "is required when cluster.survive is region; name this node's region, and run nodes in at least 3 regions")
	case n.Region == "" && cl.PreferredRegion != "":
		c.bad("node.region", "is required when cluster.preferred_region is set; name this node's region, such as %.80s", cl.PreferredRegion)
	}
	if replicas := c.cfg.Channels.Replicas; cl.Survive == "region" && replicas != nil && *replicas == 0 {
		c.bad("channels.replicas", "0 keeps messages in one region only; set it to 1 or more when cluster.survive is region")
	}
}

func (c checker) domain(key, name, example string) {
	if !domainName.MatchString(name) {
		c.bad(key, "%.80q is not a valid name; use up to 63 letters, digits, dots, hyphens and underscores, such as %s", name, example)
	}
}
