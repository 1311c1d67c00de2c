package nodetest

import (
	"time"

	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/raftstore"
)

// Age restarts all nodes with the usage of a year. It can be called once.
func (c *Cluster) Age(options aged.Options) *aged.History {
	c.T.Helper()
	for _, n := range c.Nodes {
		n.Kill()
	}
	var disks []raftstore.Disk
	var dirs []string
	for _, n := range c.Nodes[:c.options.Nodes] {
		disks, dirs = append(disks, n.Disk), append(dirs, n.Config.Node.DataDir)
	}
	history, err := aged.Install(options, disks, dirs)
	if err != nil {
		c.T.Fatal(err)
	}
	c.Start()
	time.Sleep(5 * time.Second) // the leader resumes the meter, and the nodes list their files
	return history
}
