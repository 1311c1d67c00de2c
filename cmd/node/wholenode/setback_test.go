package wholenode

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/packaging/libraries/go/backend"
)

// set changes the date while the nodes run, and waits until cluster time has followed.
func (s *skewedClock) set(skew time.Duration) {
	s.skew.Store(int64(skew))
	time.Sleep(5 * time.Second)
}

// restorableWithClock runs a single node that can be restored, and whose date can be changed.
func restorableWithClock(t *testing.T, name any, test func(*nodetest.Cluster, *restorable, *skewedClock)) {
	var r restorable
	var clock skewedClock
	tune := func(index int, o *node.Options) {
		r.tune(index, o)
		clock.tune(index, o)
	}
	runNamed(t, name, nodetest.Options{Tune: tune, Configure: storingChat}, func(c *nodetest.Cluster) { test(c, &r, &clock) })
}

// The serials do not leave their millisecond after the correction, so the node reserves none on its disk.
func TestResumeReportsExpiryAfterTheClockHasCaughtUp(t *testing.T) {
	var clock skewedClock
	brief := func(c *config.Config) {
		c.Apps[0].Namespaces = []config.Namespace{{ID: "brief", Persist: new(2 * time.Minute)}}
	}
	nodetest.Run(t, nodetest.Options{Tune: clock.tune, Configure: brief}, func(c *nodetest.Cluster) {
		a := c.Demo()
		clock.set(5 * time.Minute)
		publishText(a, "brief:0", "m-misdated")
		position := positionIn(a, "brief:0")
		clock.set(0)
		publishText(a, "brief:0", "m-missed")
		time.Sleep(5*time.Minute + 10*time.Second)
		restartAll(a, true)
		publishText(a, "brief:0", "m-later")
		_, err := firstAfter(a, "brief:0", position)
		a.Refused(err, "90003")
	})
}

func TestEndFindsDisplacedMessagesAfterTheClockHasCaughtUp(t *testing.T) {
	misdating{1, 5 * time.Minute, false}.run(t, nil, func(c *nodetest.Cluster) {
		a := c.Demo()
		publishText(a, "chat:0", "m-displaced")
		end := time.Now().Add(time.Second)
		time.Sleep(6 * time.Minute)
		restartAll(a, false)
		publishText(a, "chat:0", "m-later")
		body, err := a.Call("GET", a.URL(fmt.Sprintf("/channels/chat:0/messages?end=%d&key=%s", end.UnixMilli(), a.Key)), "")
		if got := testMessagesIn(body); err != nil || !slices.Equal(got, []string{"m-displaced"}) {
			a.Fatalf("the history has %v (%v)", got, err)
		}
	})
}

// The node crashes in the instant in which its clock has gone back. With the smaller error, the clock has passed the rule's date at the next start.
func TestMisdatedRuleKeepsItsMessagesInACrashAtTheCorrection(t *testing.T) {
	for _, c := range []struct {
		inFile bool
		ahead  time.Duration
	}{{false, time.Hour}, {true, time.Hour}, {false, 80 * time.Second}} {
		var clock skewedClock
		runNamed(t, fmt.Sprintf("%+v", c), nodetest.Options{Tune: clock.tune}, func(cluster *nodetest.Cluster) {
			p := &pickyInbox{App: cluster.Demo()}
			cluster.Backend.Handle("/inbox", p)
			cluster.Backend.Handle("/first", &inbox{})
			addRule(p.App, true, "first", "http://"+nodetest.BackendAddr+"/first") // an app's first rule has no start
			clock.set(c.ahead)
			addRule(p.App, c.inFile, "r", messageRule.Target.URL)
			time.Sleep(5 * time.Second)
			p.setDown(true)
			clock.skew.Store(0)
			for since := time.Now(); clusterTimeIsAhead(p.App) && time.Since(since) < 5*time.Second; {
				time.Sleep(50 * time.Millisecond)
			}
			publishText(p.App, "lobby", "m-waiting")
			cluster.Nodes[0].CutPower()
			_ = cluster.Nodes[0].Wait() // it reports the kill
			time.Sleep(2 * time.Minute)
			cluster.Start()
			p.setDown(false)
			p.awaitTexts("m-waiting")
		})
	}
}

func clusterTimeIsAhead(a *nodetest.App) bool {
	body, err := a.Call("GET", a.URL("/time"), "")
	a.Must(err)
	var ms int64
	_, err = fmt.Sscanf(body, "[%d]", &ms)
	a.Must(err)
	return time.Until(time.UnixMilli(ms)) > time.Second
}

func TestMisdatedRuleReportsARestore(t *testing.T) {
	restorableWithClock(t, "api", func(cluster *nodetest.Cluster, r *restorable, clock *skewedClock) {
		c, hook := newChatApp(cluster.App(), ""), &bodies{}
		cluster.Backend.Handle("/other", hook)
		clock.set(10 * time.Minute)
		for _, source := range []string{"message", "state"} {
			c.Change("POST", "/rules", `{"id":"`+source+`","source":"channel.`+source+`","target":{"url":"http://`+nodetest.BackendAddr+`/other"}}`)
		}
		clock.set(0)
		r.restore(cluster, c.backUp(func() {}), func() {})
		c.Eventually("both rules have sent a marker", func() error { return hook.expect(`"reason":"restore"`, 2) })
	})
}

// No event follows the rule's creation, so only the restore itself can tell that the rule is older.
func TestMisdatedRuleReportsARestoreAfterItsDate(t *testing.T) {
	restorableWithClock(t, "state", func(cluster *nodetest.Cluster, r *restorable, clock *skewedClock) {
		c, hook := newChatApp(cluster.App(), ""), &bodies{down: true}
		cluster.Backend.Handle("/other", hook)
		clock.set(3 * time.Minute)
		c.Change("POST", "/rules", `{"id":"r","source":"channel.state","target":{"url":"http://`+nodetest.BackendAddr+`/other"}}`)
		clock.set(0)
		r.restore(cluster, c.backUp(func() {}), func() {})
		time.Sleep(3 * time.Minute)
		clock.restart(cluster.Demo(), 0)
		hook.setDown(false)
		c.Eventually("the rule has sent a marker", func() error { return hook.expect(`"reason":"restore"`, 1) })
	})
}

// besideABacklog runs a node with a rule whose target is down. later is the target of a second rule, which add creates.
func besideABacklog(t *testing.T, test func(a *nodetest.App, clock *skewedClock, later *inbox, add func())) {
	for _, inFile := range []bool{false, true} {
		var clock skewedClock
		withRule := func(c *config.Config) { c.Apps[0].Rules = []config.Rule{messageRule} }
		runNamed(t, fmt.Sprint("inFile=", inFile), nodetest.Options{Tune: clock.tune, Configure: withRule}, func(c *nodetest.Cluster) {
			a, later := c.Demo(), &inbox{}
			c.Backend.Handle("/inbox", &inbox{down: true})
			c.Backend.Handle("/later", later)
			test(a, &clock, later, func() { addRule(a, inFile, "other", "http://"+nodetest.BackendAddr+"/later") })
		})
	}
}

func TestBootWithAnEarlyDateAddsNoBacklogToARule(t *testing.T) {
	besideABacklog(t, func(a *nodetest.App, clock *skewedClock, later *inbox, add func()) {
		publishTexts(a, "backlog", 2, 2)
		time.Sleep(30 * time.Second)
		later.setDown(true)
		add()
		own := publishTexts(a, "before", 2, 2)
		time.Sleep(5 * time.Second)
		clock.restart(a, -wrongDate)
		time.Sleep(5 * time.Second)
		own = append(own, publishTexts(a, "early", 3, 3)...)
		clock.restart(a, 0)
		own = append(own, publishTexts(a, "after", 2, 2)...)
		later.setDown(false)
		later.await(a, own)
	})
}

func TestNewRuleReceivesNoMisdatedBacklog(t *testing.T) {
	besideABacklog(t, func(a *nodetest.App, clock *skewedClock, later *inbox, add func()) {
		clock.restart(a, time.Hour)
		publishTexts(a, "misdated", 2, 2)
		clock.restart(a, 0)
		time.Sleep(5 * time.Second)
		later.setDown(true)
		add()
		own := publishTexts(a, "own", 2, 2)
		time.Sleep(5 * time.Second)
		clock.restart(a, 0)
		later.setDown(false)
		later.await(a, own)
	})
}

func TestNewRuleReceivesNoMisdatedBacklogWithoutARestart(t *testing.T) {
	besideABacklog(t, func(a *nodetest.App, clock *skewedClock, later *inbox, add func()) {
		clock.set(time.Hour)
		publishTexts(a, "misdated", 2, 2)
		clock.set(0)
		later.setDown(true)
		add()
		time.Sleep(5 * time.Second)
		own := publishTexts(a, "own", 1, 1)
		clock.set(30 * time.Minute) // these have a date in the future too, and one that precedes the backlog
		own = append(own, publishTexts(a, "wrong", 3, 3)...)
		clock.set(0)
		time.Sleep(time.Minute)
		later.setDown(false)
		later.await(a, own)
	})
}

func TestRunningClockThatGoesBackAddsNoBacklogToARule(t *testing.T) {
	besideABacklog(t, func(a *nodetest.App, clock *skewedClock, later *inbox, add func()) {
		publishTexts(a, "backlog", 3, 3)
		time.Sleep(30 * time.Second)
		later.setDown(true)
		add()
		time.Sleep(5 * time.Second)
		clock.set(-time.Hour)
		own := publishTexts(a, "early", 2, 2)
		time.Sleep(5 * time.Second)
		clock.restart(a, 0)
		later.setDown(false)
		later.await(a, own)
	})
}

func TestNewPersistHidesTheBacklogWhileSerialsAreAhead(t *testing.T) {
	var clock skewedClock
	withRule := func(c *config.Config) { c.Apps[0].Rules = []config.Rule{messageRule} }
	nodetest.Run(t, nodetest.Options{Tune: clock.tune, Configure: withRule}, func(c *nodetest.Cluster) {
		a := c.Demo()
		c.Backend.Handle("/inbox", &inbox{down: true})
		clock.set(time.Hour)
		publishTexts(a, "misdated", 2, 2)
		clock.set(0)
		publishText(a, "chat:0", "m-displaced")
		time.Sleep(5 * time.Minute)
		changeApp(a, false, func(app *config.App) { app.Namespaces = []config.Namespace{{ID: "chat", Persist: new(72 * time.Hour)}} })
		awaitStored(a, "chat:0")
		awaitStored(a, "chat:1")
		publishText(a, "chat:0", "m-stored")
		time.Sleep(5 * time.Minute)
		awaitStored(a, "chat:0", "m-stored")
	})
}

func TestNewRuleReceivesNoBacklogWhenTheClockCatchesUp(t *testing.T) {
	besideABacklog(t, func(a *nodetest.App, clock *skewedClock, later *inbox, add func()) {
		clock.set(2 * time.Minute)
		publishText(a, "chat:0", "m-misdated")
		clock.set(0)
		publishText(a, "chat:0", "m-displaced")
		time.Sleep(80 * time.Second) // the serials are less than a minute ahead
		add()
		later.await(a, publishTexts(a, "own", 1, 1))
	})
}

func TestRestoredQuestionsFailAfterTheClockHasCaughtUp(t *testing.T) {
	restorableWithClock(t, "5m", func(cluster *nodetest.Cluster, r *restorable, clock *skewedClock) {
		misdating{1, 5 * time.Minute, false}.happen(cluster, clock)
		c := newChatApp(cluster.App(), "")
		c.answer(backend.AnswerConfig{}, echo)()
		c.visit()
		old := c.questionOf(bob, "old")
		time.Sleep(time.Second)
		r.restore(cluster, c.backUp(func() {}), func() {})
		time.Sleep(5 * time.Minute)
		later := c.questionOf(bob, "later")
		defer c.answer(backend.AnswerConfig{}, echo)()
		time.Sleep(15 * time.Second)
		c.expectEndings("[[failed restored] [complete]]", old, later)
	})
}
