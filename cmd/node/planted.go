//go:build planted

package node

import (
	"context"
	"time"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/raftstore"
)

// kindPlanted is a kind of frame that no release knows, as the planted command of the log.
const kindPlanted = 239

var putPlanted = raftstore.PlantCommand()

// plantedEvery is the pause between two uses of what is planted.
const plantedEvery = 100 * time.Millisecond

// plantedFeature notes a row in the log and greets the other nodes: in the new way where it is understood, and until then in
// the old one, which has no greetings. The node's log says when each begins, which `scripts/chaos upgrade` looks for.
type plantedFeature struct {
	env   *component.Env
	view  *clusterview.View
	heard chan string // nodes that greeted
	way   string      // last one logged
}

func init() {
	kindLevels[kindPlanted] = int(raftstore.LevelNewest)
	testFeature = func(env *component.Env, view *clusterview.View, group *component.Group) {
		f := &plantedFeature{env: env, view: view, heard: make(chan string, 16)}
		view.Cluster.Handle(kindPlanted, func(from cluster.Peer, _ []byte) {
			select {
			case f.heard <- from.Node:
			default: // it greets again
			}
		})
		group.Go(f.run)
	}
}

func (f *plantedFeature) run(life context.Context) {
	tick := time.NewTicker(plantedEvery)
	defer tick.Stop()
	greeted := map[string]bool{}
	for {
		select {
		case <-life.Done():
			return
		case node := <-f.heard:
			if !greeted[node] {
				greeted[node] = true
				f.env.Logger.Info("planted frame", "from", node)
			}
		case <-tick.C:
			f.note(life)
			f.greet()
		}
	}
}

func (f *plantedFeature) note(ctx context.Context) {
	row := raftstore.Put{Table: "planted", Key: f.env.NodeID, Value: []byte(time.Now().Format(time.RFC3339Nano))}
	way, err := "new", error(nil)
	if f.view.Store.Levels().Check(protocol.AtLevel("the planted feature", protocol.LevelNewest)).Usable() {
		err = putPlanted(ctx, f.view.Store.Tables(), row)
	} else {
		way = "old"
		_, err = f.view.Store.Tables().Put(ctx, row)
	}
	if err == nil && way != f.way {
		f.env.Logger.Info("planted feature", "way", way)
		f.way = way
	}
}

func (f *plantedFeature) greet() {
	for _, node := range f.view.Others() {
		if f.view.Cluster.Understands(node, kindPlanted) {
			f.view.Cluster.Send(node, 0, kindPlanted, []byte("hello"))
		}
	}
}
