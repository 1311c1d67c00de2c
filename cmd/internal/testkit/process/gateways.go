package process

import (
	"os"
	"strings"
)

// ConfigureGateways writes the configuration of gateway nodes that join a configured core node. Each gets the file of that node with
// its own role and addresses, as operators would deploy it.
func ConfigureGateways(gateways []*Node, core *Node) error {
	text, err := os.ReadFile(core.config())
	if err != nil {
		return err
	}
	for _, g := range gateways {
		own := strings.NewReplacer(
			"node:\n", "node:\n  role: gateway\n",
			" listen: "+core.Client+"\n", " listen: "+g.Client+"\n",
			"admin_listen: "+core.Admin+"\n", "admin_listen: "+g.Admin+"\n",
			"cluster_listen: "+core.Cluster+"\n", "cluster_listen: "+g.Cluster+"\n",
		)
		if err := os.MkdirAll(g.Dir, 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(g.config(), []byte(own.Replace(string(text))), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// LocalGateways returns n configured gateway nodes on free loopback ports. They are numbered after the core nodes.
func LocalGateways(dir string, core []*Node, n int) ([]*Node, error) {
	nodes, err := Local(dir, len(core)+n, func(int) string { return "127.0.0.1" })
	if err != nil {
		return nil, err
	}
	return nodes[len(core):], ConfigureGateways(nodes[len(core):], core[0])
}
