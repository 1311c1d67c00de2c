package wholenode

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/simulation"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
	"innkeeper/transport/billing/coverage"
)

const januaryOfAcme = "month=2000-01&account=acme"

// visit connects users through Ably's protocol, and disconnects them.
func (a billedApp) visit(users ...string) {
	a.T.Helper()
	for _, user := range users {
		a.Eventually("the user connects", func() error {
			s, err := a.Open("ably/websocket", nodetest.User{ID: user})
			if s != nil {
				s.Goodbye()
			}
			return err
		})
	}
}

func numberedUsers(from, to int) (users []string) {
	for i := from; i < to; i++ {
		users = append(users, fmt.Sprint("user-", i))
	}
	return users
}

// users returns the rows of a report as ACCOUNT/APP=N, with the reason if N is incomplete.
func (a billedApp) users(query string) string {
	var got []string
	for _, row := range a.report(query).Rows {
		cell := "none"
		if row.Users != nil {
			cell = fmt.Sprint(row.Users.Active, row.Users.Reason)
		}
		got = append(got, fmt.Sprintf("%s/%s=%s", row.Account, row.App, cell))
	}
	return strings.Join(got, " ")
}

func (a billedApp) expectUsers(query, want string) {
	a.T.Helper()
	a.Eventually("the users are counted", func() error {
		if got := a.users(query); got != want {
			return fmt.Errorf("%s has %q, want %s", query, got, want)
		}
		return nil
	})
}

func (a billedApp) userFiles() []string {
	files, err := filepath.Glob(filepath.Join(a.Nodes[0].Config.Node.DataDir, "usage", "0-*"))
	a.Must(err)
	return files
}

// stopUntil is restartAt without a crash, which would make the count incomplete.
func (a billedApp) stopUntil(text string) {
	at, err := time.Parse(time.DateTime, text)
	a.Must(err)
	time.Sleep(usageCommitted)
	a.Must(a.Nodes[0].Stop())
	time.Sleep(time.Until(at))
	a.Start()
}

// beginSlowBackup returns a function that reads the backup so slowly that its users follow after the given time.
func (a billedApp) beginSlowBackup() (read func(time.Duration) string) {
	const pause, bytesPerPause = 330 * time.Second, 128 << 10 // a node drops a reader that stalls for ten minutes
	other := a.Cluster.App().Create()
	createGroup(other)
	for i := range 200 { // terms precede the users, and these outlast the connection's buffers
		putTerms(other, fmt.Sprint("private:", i), `{"data":%q}`, strings.Repeat("x", 4000))
	}
	response, err := a.Request("GET", "http://"+nodetest.NodeIP(0)+nodetest.AdminPort+"/backup?messages=false", "")
	a.Must(err)
	return func(d time.Duration) string {
		defer response.Close()
		for range d / pause {
			_, err := io.CopyN(io.Discard, response, bytesPerPause)
			a.Must(err)
			time.Sleep(pause)
		}
		rest, err := io.ReadAll(response)
		a.Must(err)
		return string(rest)
	}
}

func TestActiveUsersOfEveryEntry(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App().CreateWithAllDialects()}
		query := "month=2000-01&app=" + a.ID
		for _, entry := range []string{"pusher/websocket", "centrifugo/websocket"} {
			a.MustOpen(entry, nodetest.User{})
		}
		a.MustOpen("ably/websocket", nodetest.User{ID: "*"})
		backend, err := a.Dial("/?v=3&format=json&clientId=backend&"+a.AblyQuery(nodetest.User{WithKey: true}), false)
		a.Must(err)
		a.Must(backend.Await(`"action":4,`, `"action":9,`))
		_, err = a.Dial("/?v=3&format=json&clientId=refused&key=wrong.key:secret", false)
		a.Must(err)
		time.Sleep(usageCommitted)
		a.expectUsers(query, "default/"+a.ID+"=0")

		want := 1 // Ann
		for i, entry := range nodetest.Entries {
			a.MustOpen(entry.Name, nodetest.Ann, "presence:a")
			if s := a.MustOpen(entry.Name, nodetest.User{ID: fmt.Sprint("user-", i)}, "presence:a"); s.Messages != nil {
				want++
			} else {
				a.Must(s.Publish("private:a", "a request is no connection"))
			}
		}
		time.Sleep(usageCommitted)
		a.expectUsers(query, fmt.Sprintf("default/%s=%d", a.ID, want))
		a.expectUsers("start=2000-01-01&end=2000-01-02&app="+a.ID, "default/"+a.ID+"=none")
		a.Expect(a.control("GET", "/usage?format=csv&"+query, ""), ",users_active,users_complete\r\n", fmt.Sprintf(",%d,true\r\n", want))
		ably, err := a.Call("GET", a.URL("/stats?unit=month&v=3&key="+a.Key), "")
		a.Must(err)
		for _, stats := range []string{ably, a.control("GET", "/apps/"+a.ID+"/stats?unit=month", ""), a.control("GET", "/accounts/default/stats?unit=month", "")} {
			if text := strings.ReplaceAll(stats, " ", ""); !strings.Contains(text, fmt.Sprintf(`"mau.count":%d`, want)) || strings.Contains(text, "mauIncomplete") {
				a.Fatalf("the statistics are %s, want %d users", stats, want)
			}
		}
	})
}

func TestActiveUsersAcrossNodesAndTheEndOfAMonth(t *testing.T) {
	february := time.Date(2000, 2, 1, 0, 0, 0, 0, time.UTC)
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1, Manual: true}, func(c *nodetest.Cluster) {
		time.Sleep(time.Until(february) - 45*time.Second)
		c.Start()
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		time.Sleep(nodetest.Spread)
		for i := range c.Nodes {
			billedApp{a.On(i)}.visit("ann", fmt.Sprint("only on ", i))
		}
		time.Sleep(time.Second)
		leader := c.Leader()
		leader.Kill()
		c.Start()
		for i := range c.Nodes {
			billedApp{a.On(i)}.visit("ann", "only on 0")
		}
		time.Sleep(time.Until(february) - 2*time.Second)
		a.On(3).MustOpen("ably/websocket", nodetest.User{ID: "stays"})
		time.Sleep(time.Until(february) - 100*time.Millisecond)
		billedApp{a.On(3)}.visit("just before")
		time.Sleep(time.Until(february) + 50*time.Millisecond)
		billedApp{a.On(1)}.visit("just after", "ann")
		a.Eventually("January is final", func() error {
			if !a.report(januaryOfAcme).Final {
				return fmt.Errorf("it is not")
			}
			return nil
		})
		a.Expect(a.users(januaryOfAcme), "acme/=7unreported acme/shop=7unreported")
		a.expectUsers("month=2000-02&account=acme", "acme/=3 acme/shop=3")
		if s := a.expectStatements("/accounts/acme/statements", "20000201T0000Z-1-1=0").Statements[0]; s.Rows[0].Users.String() != "7 (incomplete)" {
			a.Fatalf("the statement has %s users", s.Rows[0].Users)
		}
	})
}

// The user is known only to a node that loses its lease before it can send it.
func TestActiveUserOutlastsTheLossOfTheLease(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 1, Gateways: 1}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		time.Sleep(nodetest.Spread)
		billedApp{a.On(1)}.visit("ann")
		c.Network.Isolate(nodetest.NodeIP(1))
		time.Sleep(20 * time.Second)
		c.Network.Rejoin(nodetest.NodeIP(1))
		a.expectUsers(januaryOfAcme, "acme/=1unreported acme/shop=1unreported")
	})
}

// A gateway node has no disk, so the core nodes must record that it may have lost users.
func TestActiveUsersOfAGatewayNodeThatStops(t *testing.T) {
	for name, stop := range map[string]func(a billedApp, core, gateway *nodetest.Node) (want string){
		"together with the core node": func(a billedApp, core, gateway *nodetest.Node) string {
			billedApp{a.On(1)}.visit("ann")
			gateway.BeginStop()
			a.Must(core.Stop())
			a.Must(gateway.Wait())
			return "acme/=1 acme/shop=1"
		},
		"after the core node": func(a billedApp, core, gateway *nodetest.Node) string {
			billedApp{a.On(1)}.visit("ann")
			time.Sleep(usageCommitted)
			a.Must(core.Stop())
			a.Must(gateway.Stop())
			return "acme/=1unreported acme/shop=1unreported"
		},
		"after the core node, without ever having had a user": func(a billedApp, core, gateway *nodetest.Node) string {
			a.visit("ann")
			a.Must(core.Stop())
			a.Must(gateway.Stop())
			return "acme/=1 acme/shop=1"
		},
		"before the leader confirms a user": func(a billedApp, core, gateway *nodetest.Node) string {
			a.visit(numberedUsers(0, 300)...)
			time.Sleep(usageCommitted)
			a.Must(os.Remove(a.userFiles()[0]))
			a.Must(core.Stop())
			a.Start()
			billedApp{a.On(1)}.visit("waits for the file")
			a.Must(gateway.Stop())
			return "acme/=300unreported acme/shop=300unreported"
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Gateways: 1}, func(c *nodetest.Cluster) {
				a := billedApp{c.App()}
				a.signUp(`"name":"Acme"`, "shop")
				time.Sleep(nodetest.Spread)
				want := stop(a, c.Nodes[0], c.Nodes[1])
				c.Start()
				time.Sleep(2 * usageCommitted)
				a.expectUsers(januaryOfAcme, want)
			})
		})
	}
}

func TestActiveUsersOfAMovedAppAndOfACycle(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a, blog := billedApp{c.App()}, billedApp{c.App()}
		a.stopUntil("2000-01-03 12:00:10")
		a.signUp(`"billingDay":15`, "shop")
		blog.addApp("acme", "blog")
		blog.visit("ann")
		a.visit("ann", "bob")
		const firstCycle = "account=acme&start=2000-01-03T12:00Z&end=2000-01-15T00:00Z"
		a.expectUsers(firstCycle, "acme/=3 acme/blog=1 acme/shop=2")
		a.stopUntil("2000-01-20 12:00:00")
		a.visit("bob", "eve")
		a.MustOpen("ably/websocket", nodetest.User{ID: "stays"})
		time.Sleep(usageCommitted)
		a.sellShop()
		a.visit("ann", "new")
		a.Must(c.Nodes[0].Stop()) // it commits the last moment
		c.Start()
		a.expectUsers("month=2000-01&app=shop", "buyer/shop=5")
		a.expectUsers("month=2000-01&app=shop&split=account", "acme/shop=4 buyer/shop=3")
		a.expectUsers(januaryOfAcme, "acme/=5 acme/blog=1")
		a.stopUntil("2000-02-20 12:00:00")
		list := a.expectStatements("/accounts/acme/statements", "20000215T0000Z-1-1=0 20000115T0000Z-1-1=0").Statements
		buyer := a.expectStatements("/accounts/buyer/statements", "20000201T0000Z-1-1=0").Statements
		a.Expect(fmt.Sprint(list[1].Rows[0].Users, list[0].Rows[0].Users, buyer[0].Rows[0].Users, "."), "3 3 3.")
		a.Expect(a.control("GET", "/accounts/buyer/statements?format=csv&rows=periods", ""), ",3,true\r\n")
	})
}

// Three hundred users need a file. It is backed up and restored, and removed when the app is erased and no backup needs it.
func TestActiveUsersInFiles(t *testing.T) {
	var disk restorer
	nodetest.Run(t, nodetest.Options{Tune: disk.tune}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.visit(numberedUsers(0, 300)...)
		time.Sleep(usageCommitted)
		backup, err := a.Admin("GET", "/backup?messages=false", "")
		a.Must(err)
		if len(a.userFiles()) != 1 || strings.Contains(backup, "user-1") {
			a.Fatalf("the files are %v, or the backup has an ID", a.userFiles())
		}
		a.visit("lost")
		disk.restore(a, []byte(backup), "2000-01-02 12:00:00")
		c.Nodes[0].Config.Node.DataDir = disk.dir
		a.visit(numberedUsers(290, 310)...)
		a.expectUsers(januaryOfAcme, "acme/=310restored acme/shop=310restored")

		hashes, err := os.ReadFile(a.userFiles()[0])
		a.Must(err)
		readBackup := a.beginSlowBackup()
		a.visit("the last one")
		a.control("DELETE", "/apps/shop", "")
		a.Eventually("the ID can be used again", func() error {
			_, err := a.Admin("POST", "/v1/accounts/acme/apps", `{"id":"shop"}`)
			return err
		})
		a.expectUsers(januaryOfAcme, "acme/=311restored acme/shop=311restored acme/shop=0")
		if !strings.Contains(readBackup(11*time.Minute), string(hashes)) {
			a.Fatalf("a slow backup lacks the hashes")
		}
		time.Sleep(usageCommitted)
		if files := a.userFiles(); len(files) > 0 {
			a.Fatalf("the erased app still has the files %v", files)
		}
	})
}

func TestFilesOfActiveUsersAreRemovedAfterTheirMonthAndARestart(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.visit(numberedUsers(0, 300)...)
		a.stopUntil("2000-02-01 00:00:30")
		time.Sleep(2 * time.Minute)
		a.Expect(fmt.Sprint(len(a.userFiles()), " file"), "1 file")
		a.Must(c.Nodes[0].Stop())
		c.Start()
		time.Sleep(11 * time.Minute)
		if files := a.userFiles(); len(files) > 0 {
			a.Fatalf("the files %v remain", files)
		}
		a.expectUsers(januaryOfAcme, "acme/=300 acme/shop=300")
	})
}

// As for messages, the time that a crash may have lost is named, and holds back no invoice.
func TestUserWhomACrashLosesIsWithinAGap(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.visit("ann")
		time.Sleep(time.Until(time.Now().Add(usageCommitted).Truncate(time.Second).Add(100 * time.Millisecond)))
		at := time.Now()
		a.visit("lost")
		c.Nodes[0].Kill()
		c.Start()
		a.Eventually("the report names the crash", func() error {
			r := a.report(januaryOfAcme)
			if !r.Complete || len(r.Gaps) != 1 || r.Gaps[0].Kind != coverage.Unreported || r.Gaps[0].Start.After(at) || r.Gaps[0].End.Before(at) {
				return fmt.Errorf("complete is %t, and the gaps are %v", r.Complete, r.Gaps)
			}
			return nil
		})
		a.expectUsers(januaryOfAcme, "acme/=1unreported acme/shop=1unreported")
		a.Expect(a.control("GET", "/apps/shop/stats?unit=month", ""), "mauIncomplete")

		a.restartAt("2000-01-02 12:00:00")
		time.Sleep(time.Minute + usageCommitted)
		billedApp{c.App()}.addApp("acme", "blog")
		a.expectUsers(januaryOfAcme, "acme/=1unreported acme/blog=0 acme/shop=1unreported")
		a.restartAt("2000-02-02 12:00:00")
		a.visit("ann")
		a.expectUsers("month=2000-02&account=acme", "acme/=1 acme/blog=0 acme/shop=1")
	})
}

func TestActiveUsersAfterAChangeOfTheCycleAndADeletion(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.stopUntil("2000-01-03 12:00:10")
		a.signUp(`"name":"Acme"`, "shop")
		a.visit("ann")
		a.control("PATCH", "/accounts/acme", `{"billingDay":15,"timezone":"Asia/Kathmandu"}`)
		a.visit("bob")
		a.stopUntil("2000-02-03 12:00:00")
		a.visit("ann", "bob", "eve")
		a.stopUntil("2000-02-20 12:00:00")
		a.visit("ann")
		a.control("DELETE", "/apps/shop", "")
		a.Eventually("the account is deleted", func() error {
			_, err := a.Admin("DELETE", "/v1/accounts/acme", "")
			return err
		})
		a.stopUntil("2000-03-20 12:00:00")
		var users []string
		for _, s := range a.expectStatements("/accounts/acme/statements", "20000314T1815Z-1-1=0 20000214T1815Z-1-1=0 20000201T0000Z-1-1=0").Statements {
			users = append(users, fmt.Sprint(s.Rows[0].Users, s.Complete))
		}
		a.Expect(fmt.Sprint(users), "[1 true 3 true 2 true]")
	})
}

func TestLostFileOfActiveUsersMakesOnlyItsAccountIncomplete(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.visit(numberedUsers(0, 300)...)
		time.Sleep(usageCommitted)
		a.Must(os.Remove(a.userFiles()[0]))
		a.stopUntil("2000-01-02 12:00:00")
		a.visit("waits for the file when its node stops")
		a.stopUntil("2000-01-03 12:00:00")
		a.expectUsers(januaryOfAcme, "acme/=300unreported acme/shop=300unreported")
		a.visit(numberedUsers(290, 310)...)
		a.expectUsers(januaryOfAcme, "acme/=300lost acme/shop=300lost")
		a.restartAt("2000-02-02 12:00:00")
		acme := a.expectStatements("/accounts/acme/statements", "20000201T0000Z-1-1=0").Statements[0]
		other := a.expectStatements("/accounts/default/statements", "20000201T0000Z-1-1=0").Statements[0]
		if acme.Complete || !other.Complete || !strings.Contains(fmt.Sprint(acme.Gaps), "lacks active users") {
			a.Fatalf("acme has the gaps %v, and another account %v", acme.Gaps, other.Gaps)
		}
		a.visit("ann")
		a.expectUsers("month=2000-02&account=acme", "acme/=1 acme/shop=1")
	})
}

func TestActiveUsersBeginWithTheFinishedUpgrade(t *testing.T) {
	level := raftstore.LevelOldest
	options := nodetest.Options{
		Tune:      func(_ int, o *node.Options) { simulation.Of(o).Level = level },
		Configure: func(cfg *config.Config) { cfg.Apps = nil },
	}
	nodetest.Run(t, options, func(c *nodetest.Cluster) {
		a, blog := billedApp{c.App()}, billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		level = raftstore.LevelNewest
		a.restartAt("2000-01-02 12:00:00")
		a.visit("ann")
		time.Sleep(usageCommitted)
		a.expectUsers(januaryOfAcme, "acme/=0upgrade acme/shop=0upgrade")
		if c.Nodes[0].Status().Level != int(raftstore.LevelOldest) || !a.report(januaryOfAcme).Complete {
			a.Fatalf("a user has ended the possibility of a rollback, or holds back the invoice")
		}
		c.Nodes[0].Config.Cluster.FeatureLevel = int(raftstore.LevelNewest)
		a.restartAt("2000-01-03 12:00:00")
		a.visit("bob")
		time.Sleep(time.Minute + usageCommitted)
		blog.addApp("acme", "blog")
		blog.visit("bob")
		a.expectUsers(januaryOfAcme, "acme/=2upgrade acme/blog=1 acme/shop=1upgrade")
		a.Expect(a.control("GET", "/apps/shop/stats?unit=month", ""), "mauIncomplete")
		a.restartAt("2000-02-02 12:00:00")
		a.visit("ann")
		a.expectUsers("month=2000-02&account=acme", "acme/=1 acme/blog=0 acme/shop=1")
	})
}
