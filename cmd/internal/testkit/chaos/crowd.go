package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

const (
	crowdAttached = "all connections are attached"
	// sharedChannels are held by one in ten connections of every crowd.
	sharedChannels = 100
)

// crowd is many idle connections to one node. Each crowd is a process, because one process may not have enough file descriptors.
type crowd struct {
	name                  string
	connections, channels int
	*process.Process
}

// channel is the channel of a connection.
func (c *crowd) channel(i int) string {
	if i%10 == 0 {
		return fmt.Sprint("held:shared:", i/10%sharedChannels)
	}
	return fmt.Sprintf("held:%s:%d", c.name, (i-i/10)%c.channels)
}

// addTo adds the crowd's connections to the number of subscribers of each channel.
func (c *crowd) addTo(subscribers map[string]int) {
	for i := range c.connections {
		subscribers[c.channel(i)]++
	}
}

// start runs the crowd against a node, and returns when all its connections are attached.
func (c *crowd) start(ctx context.Context, at *proc) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	c.Process, err = process.Start(filepath.Join(at.Dir, "crowd.log"), self, "crowd", at.Client, c.name, strconv.Itoa(c.connections), strconv.Itoa(c.channels))
	if err != nil {
		return err
	}
	attached := poll(ctx, 3*time.Minute, func() bool {
		said, _ := os.ReadFile(c.Log) // it is read again
		return strings.Contains(string(said), crowdAttached) || c.Alive() != nil
	})
	if err := c.Alive(); err != nil || attached {
		return err
	}
	return fmt.Errorf("the connections to %s are not attached after 3 minutes", at.Name)
}

// crowdMain is the process of a crowd. It exits as soon as one of its connections ends.
func crowdMain() int {
	args := append(slices.Clone(flag.Args()[1:]), "", "", "", "")
	c := crowd{name: args[1]}
	c.connections, _ = strconv.Atoi(args[2])
	if c.channels, _ = strconv.Atoi(args[3]); c.connections < 1 || c.channels < 1 {
		fmt.Fprintln(os.Stderr, "chaos: crowd is internal to chaos gateways; it takes ADDRESS NAME CONNECTIONS CHANNELS")
		return 2
	}
	node := load.Node{Addr: args[0], Query: map[string][]string{"key": {demoKey}}}
	fleet, err := load.Open(context.Background(), []load.Node{node}, c.connections, 1<<10, c.channel, nil)
	if err == nil {
		fmt.Println(crowdAttached)
	}
	for err == nil {
		time.Sleep(200 * time.Millisecond)
		err = fleet.Ended()
	}
	fmt.Fprintln(os.Stderr, "chaos:", err)
	return 1
}
