package node

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestListenRemedies: what is advised fits what is wrong.
func TestListenRemedies(t *testing.T) {
	t.Parallel()
	const addr = "203.0.113.7:7999" // of documentation: no machine has it
	for _, place := range []string{"node.admin_listen", "node.gossip_listen"} {
		cfg := settings(t.TempDir())
		if cfg.Node.AdminListen = addr; place == "node.gossip_listen" {
			cfg.Node.AdminListen, cfg.Node.GossipListen = "127.0.0.1:0", addr
		}
		err := startError(t, cfg)
		says(t, err, place+": cannot listen on "+addr, "cannot assign requested address", "does not have that address")
		if strings.Contains(err.Error(), "another process") {
			t.Error(err)
		}
	}
}

func TestListenRemedyOfALowPort(t *testing.T) {
	err := &net.OpError{Op: "listen", Net: "tcp", Err: os.NewSyscallError("bind", syscall.EACCES)}
	if got := listenRemedy(err); !strings.Contains(got, "may not use that port") {
		t.Errorf("%v: %s", err, got)
	}
}

// TestLogHasTheAdvertisedAddress: on a wildcard all nodes listen at the same address, of which the log takes only one.
func TestLogHasTheAdvertisedAddress(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.ClusterAdvertise = freeAddr(t)
	_, port, _ := net.SplitHostPort(cfg.Node.ClusterAdvertise)
	cfg.Node.ClusterListen = "0.0.0.0:" + port
	r := run(t, cfg).ready()
	if servers := r.boot.Load().view.Store.Membership().Servers(); len(servers) != 1 || servers[0].Addr != cfg.Node.ClusterAdvertise {
		t.Errorf("the log has %+v, want %s", servers, cfg.Node.ClusterAdvertise)
	}
}
