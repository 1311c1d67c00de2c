package config

import (
	"strings"
	"testing"
)

func TestGatewayUsesTheFileOfCoreNodes(t *testing.T) {
	cfg := Default()
	cfg.Node.Role, cfg.Node.GossipListen, cfg.Node.Join = RoleGateway, "0.0.0.0:7910", []string{"127.0.0.1:7910", "10.0.0.2:7910"}
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	if n := cfg.Completed().Node; n.DataDir != "" || n.BootstrapExpect != 0 || n.GossipListen != "" {
		t.Errorf("settings of core nodes are in effect: %+v", n)
	}
}

func TestInvalidRoles(t *testing.T) {
	for role, want := range map[string]string{"edge": "it must be core or gateway", RoleGateway: "cannot run without core nodes"} {
		cfg := Default()
		cfg.Node.Role = role
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("role %s: %v, want %q", role, err, want)
		}
	}
}
