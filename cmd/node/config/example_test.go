package config_test

import (
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"innkeeper/cmd/node/config"
)

// A flag overrides a variable, and a variable overrides the file.
func ExampleLoad() {
	dir, err := os.MkdirTemp("", "innkeeper")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "innkeeper.yaml")
	const file = `
node:
  name: from-file
  zone: from-file
  region: from-file
`
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		log.Fatal(err)
	}

	variables := []string{"INNKEEPER_NODE_NAME=from-variable", "INNKEEPER_NODE_ZONE=from-variable"}
	flags := map[string]string{"node.name": "from-flag"}
	cfg, err := config.Load(path, variables, flags)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(cfg.Node.Name, cfg.Node.Zone, cfg.Node.Region)
	// Output: from-flag from-variable from-file
}

// Validate reports all invalid settings together.
func ExampleConfig_Validate() {
	cfg := config.Default()
	cfg.Cluster.Partitions = -1
	cfg.StateEvents.VacatedDelay = -time.Second

	if invalid, ok := errors.AsType[*config.Error](cfg.Validate()); ok {
		for _, problem := range invalid.Problems {
			fmt.Println(problem.Key)
		}
	}
	// Unordered output:
	// cluster.partitions
	// state_events.vacated_delay
}

func ExampleChanges() {
	before, now := config.Default(), config.Default()
	now.Log.Level = "debug"
	now.Apps = []config.App{{ID: "shop"}}

	fmt.Println(config.Changes(before, now))
	// Output: [apps[shop] log.level]
}
