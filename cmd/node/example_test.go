package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"time"

	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
)

// This example runs a node, subscribes to a channel, and prints the webhooks that its backend receives.
func Example() {
	events := make(chan string, 2)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Events []struct{ Type, Channel string }
		}
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		for _, event := range body.Events {
			events <- event.Type + " " + event.Channel
		}
	}))
	defer backend.Close()

	cfg := exampleConfig()
	defer os.RemoveAll(cfg.Node.DataDir)
	cfg.StateEvents.VacatedDelay = 100 * time.Millisecond
	cfg.Apps[0].Rules = []config.Rule{{ID: "backend", Source: "channel.state", Target: config.Target{URL: backend.URL}}}
	n, stop := startExampleNode(cfg)
	defer stop()

	stream, err := http.Get("http://demo.root:secret@" + n.ClientAddr() + "/sse?v=1.2&channels=chat:lobby")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-events)
	stream.Body.Close()
	fmt.Println(<-events)
	// Output:
	// occupied chat:lobby
	// vacated chat:lobby
}

// A running node applies new apps and keys, and lists the settings that need a restart.
func ExampleNode_Reload() {
	cfg := exampleConfig()
	defer os.RemoveAll(cfg.Node.DataDir)
	n, stop := startExampleNode(cfg)
	defer stop()

	cfg.Apps = append(cfg.Apps, config.App{ID: "shop", Keys: []config.Key{{Key: "shop.root:secret", Capability: everything}}})
	cfg.Node.Name = "broker-1"
	changed, restart, err := n.Reload(cfg)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("changed:", changed)
	fmt.Println("needs a restart:", restart)
	// Output:
	// changed: [apps[shop]]
	// needs a restart: [node.name]
}

// everything is the capability that allows all operations on all channels.
var everything = map[string][]string{"*": {"*"}}

// exampleConfig describes a single node with one app, a temporary data directory and free ports.
func exampleConfig() config.Config {
	dir, err := os.MkdirTemp("", "innkeeper")
	if err != nil {
		log.Fatal(err)
	}
	const freePort = "127.0.0.1:0"
	cfg := config.Default()
	cfg.Node.DataDir = dir
	cfg.Node.Listen, cfg.Node.AdminListen, cfg.Node.ClusterListen, cfg.Node.GossipListen = freePort, freePort, freePort, freePort
	cfg.Apps = []config.App{{ID: "demo", Keys: []config.Key{{Key: "demo.root:secret", Capability: everything}}}}
	return cfg
}

// startExampleNode runs a node, and waits until it is ready. The function stop shuts it down gracefully.
func startExampleNode(cfg config.Config) (n *node.Node, stop func()) {
	n, err := node.New(node.Options{Config: cfg})
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		if err := n.Run(ctx); err != nil {
			log.Fatal(err)
		}
	}()
	for n.Ready() != nil {
		time.Sleep(10 * time.Millisecond)
	}
	return n, func() {
		cancel()
		<-stopped
	}
}
