package wholenode

import (
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/internal/apps"
	"innkeeper/raftstore"
)

// Like version 0.6, the older nodes keep the stored copies of a file's objects. Only the last node is upgraded. While it is not running, the
// copies return and can come into use, so it must report them instead of deleting them.
func TestObjectsThatOlderNodesMoveAndRemove(t *testing.T) {
	const (
		namespace = `{"id":"moved"}`
		rule      = `{"id":"moved","source":"channel.message","target":{"url":"http://` + nodetest.BackendAddr + `"}}`
		section   = `{"path_prefix":"/moved"}`
	)
	file := demoFile(`,{"key":"demo.moved:file"},{"key":"demo.reused:file"}`, `,"namespaces":[`+namespace+`],"rules":[`+rule+`],"centrifugo":`+section)
	for name, test := range map[string]struct {
		gateways                int
		stopsBefore, stopsAfter bool
	}{
		"the node runs":                                    {},
		"it starts after both files":                       {stopsBefore: true},
		"it stops before the deletion and gets a snapshot": {stopsAfter: true},
		"it is a gateway":                                  {gateways: 1},
	} {
		t.Run(name, func(t *testing.T) {
			upgraded, stalled := 2+test.gateways, test.stopsAfter
			tune := func(index int, o *node.Options) {
				older, stalled := index != upgraded, stalled
				if older {
					o.Level = raftstore.Level6
				}
				o.Log = func(log *raftstore.Config) {
					if older {
						*log = raftstore.WithTableObserver(*log, nil)
					} else if stalled {
						*log = raftstore.WithTableObserver(*log, apps.NewTakeovers()) // nothing commits its deletions
					}
					if older && test.stopsAfter {
						log.SnapshotEntries, log.TrailingEntries, log.SnapshotInterval = 1, 1, time.Second
					}
				}
			}
			nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: test.gateways, Tune: tune}, func(c *nodetest.Cluster) {
				a := tenant{c.Demo()}
				stopIf := func(stops bool) {
					if stops {
						c.Nodes[upgraded].Kill()
						time.Sleep(15 * time.Second)
					}
				}
				a.Change("POST", "/keys", `{"id":"moved"}`)
				a.Change("POST", "/keys", `{"id":"reused"}`)
				a.Change("POST", "/namespaces", namespace)
				a.Change("POST", "/rules", rule)
				a.Change("PUT", "/dialects/centrifugo", section)
				stopIf(test.stopsBefore)
				a.must(a.apply(file))
				stopIf(test.stopsAfter)
				a.must(a.apply(demoFile("", "")))
				returned := test.stopsBefore || test.stopsAfter
				if returned {
					a.Change("DELETE", "/keys/reused", "")
				}
				a.awaitAdmin("/v1/apps/demo/keys", "reused", false)
				a.Change("POST", "/keys", `{"id":"reused"}`)
				time.Sleep(nodetest.Spread)

				stalled = false
				c.Start()
				if returned {
					stopIf(true) // the report survives a restart
					c.Start()
					time.Sleep(nodetest.Spread)
					for list, id := range map[string]string{"keys": "moved", "namespaces": "moved", "rules": "moved", "dialects": "centrifugo"} {
						a.must(a.get("/v1/apps/demo/" + list + "/" + id))
						a.AwaitStatus("innkeeper "+list+" delete demo "+id, true)
						a.Change("DELETE", "/"+list+"/"+id, "")
					}
				}
				a.AwaitStatus("object_returned", false)
				for _, list := range []string{"keys", "namespaces", "rules", "dialects"} {
					a.awaitAdmin("/v1/apps/demo/"+list, "moved", false)
				}

				// Replaying the takeover must not delete the objects that were created after it.
				a.Change("PUT", "/dialects/centrifugo", section)
				stopIf(true)
				c.Start()
				time.Sleep(nodetest.Spread)
				a.must(a.get("/v1/apps/demo/keys/reused"))
				a.must(a.get("/v1/apps/demo/dialects/centrifugo"))
				a.AwaitStatus("object_returned", false)
			})
		})
	}
}
