//go:build integration

package sim

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

var accessSeeds = flag.Int("access-seeds", 2, "how many seeds TestAccessUnderFaults runs, from -first")

const (
	// settleSpan is how long clients use an app before it changes, and denialSpan how long they keep trying afterward.
	settleSpan = 3 * time.Second
	denialSpan = RevocationBound + 3*time.Second
	// accessFaultSpan is about as long as all changes take.
	accessFaultSpan = 70 * time.Second
	// changeWait is how long the operator repeats a request.
	changeWait = 3 * time.Minute

	wholeCapability, narrowCapability = `{"*":["*"]}`, `{"other:*":["*"]}`
)

// changingApp is an app ID with its operator, who uses either the control API or a configuration file that is applied to the cluster.
// Every incarnation has the same key names and channels.
type changingApp struct {
	run      *accessRun
	operator *visitor
	id       string
	inFile   bool
	hinders  bool  // a node is kept from learning of some changes
	deaf     *Node // the node that is kept from learning of the current change, or nil

	incarnation, secrets                int
	exists                              bool
	capability                          string // of the key "client"; empty without that key
	backend, client, pusher, centrifugo *credential
}

// until repeats an attempt on random core nodes until it succeeds.
func (a *changingApp) until(what string, attempt func(*nodetest.App) error) {
	var err error
	if !await(changeWait, 300*time.Millisecond, func() bool {
		nodes := slices.DeleteFunc(a.run.Core(), func(n *Node) bool { return n == a.deaf })
		a.operator.visit(a.run.ctx, nodes, a.backend, func(node *nodetest.App) { err = attempt(node) })
		return err == nil
	}) {
		a.run.fail("app %s: %s does not succeed: %v", a.id, what, err)
	}
}

// unless drops an error that contains a text. It shows that an earlier attempt has succeeded.
func unless(err error, text string) error {
	if err != nil && text != "" && strings.Contains(err.Error(), text) {
		return nil
	}
	return err
}

func (a *changingApp) request(method, path, body, done string) {
	a.until(method+" "+path, func(node *nodetest.App) error {
		_, err := node.Admin(method, path, body)
		return unless(err, done)
	})
}

func (a *changingApp) path() string { return "/v1/apps/" + a.id }

// account is the same for every other pair of incarnations.
func (a *changingApp) account() string { return fmt.Sprint("account", a.incarnation/2) }

func (a *changingApp) newSecret(name, prefix string) *credential {
	a.secrets++
	return a.run.newCredential(a.id, a.incarnation, name, fmt.Sprint(prefix, "secret-of-", a.id, "-", a.secrets))
}

// newKey replaces a key by one with the same ID. In a file, it takes effect with the next apply.
func (a *changingApp) newKey(id string) *credential {
	c := a.newSecret("key "+id, a.id+"."+id+":")
	if a.inFile {
		return c
	}
	a.until("creating the key "+id, func(node *nodetest.App) error {
		if _, err := node.Admin("DELETE", a.path()+"/keys/"+id, ""); unless(err, "status 404") != nil {
			return err
		}
		answer, err := node.Admin("POST", a.path()+"/keys", `{"id":"`+id+`"}`)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(answer), &struct{ Key *string }{&c.secret})
	})
	return c
}

func (a *changingApp) pusherSettings() string {
	return (&nodetest.App{ID: a.id, Secret: a.pusher.secret}).PusherSettings(`,"public_channels":false`)
}

func (a *changingApp) centrifugoSettings() string {
	return (&nodetest.App{ID: a.id, Secret: a.centrifugo.secret}).CentrifugoSettings(`{"namespaces":[
		{"name":"private","history_size":100,"history_ttl":"1h",` + nodetest.OpenToClients + `},
		{"name":"presence","presence":true,` + nodetest.OpenToClients + `}]}`)
}

func (a *changingApp) namespace() string {
	if a.run.Options.Persist {
		return `{"id":"private","persist":"24h"}`
	}
	return `{"id":"private"}`
}

// apply applies the file with the app as it is now.
func (a *changingApp) apply() {
	apps := `{"id":"` + App + `","keys":[{"key":"` + Key + `"}]}`
	if a.exists {
		keys := `{"key":"` + a.backend.secret + `"}`
		if a.capability != "" {
			keys += `,{"key":"` + a.client.secret + `","capability":` + a.capability + `}`
		}
		apps += fmt.Sprintf(`,{"id":%q,"account":%q,"keys":[%s],"namespaces":[%s],"pusher":%s,"centrifugo":%s}`,
			a.id, a.account(), keys, a.namespace(), a.pusherSettings(), a.centrifugoSettings())
	}
	a.request("PUT", "/v1/configuration", `{"apps":[`+apps+`]}`, "")
}

// change makes a change with one request, or by applying the file.
func (a *changingApp) change(method, path, body, done string) {
	if a.inFile {
		a.apply()
	} else {
		a.request(method, a.path()+path, body, done)
	}
}

func (a *changingApp) create() {
	a.incarnation++
	a.exists, a.capability = true, wholeCapability
	a.pusher, a.centrifugo = a.newSecret("Pusher secret", ""), a.newSecret("Centrifugo secret", "")
	if a.backend = a.pusher; !a.inFile { // the operator's requests need no key
		a.request("POST", "/v1/accounts", `{"id":"`+a.account()+`"}`, "already exists")
		a.request("POST", "/v1/accounts/"+a.account()+"/apps", `{"id":"`+a.id+`"}`, "already exists")
		a.request("POST", a.path()+"/namespaces", a.namespace(), "already exists")
		a.request("PUT", a.path()+"/dialects/pusher", a.pusherSettings(), "")
	}
	a.backend, a.client = a.newKey("backend"), a.newKey("client")
	a.change("PUT", "/dialects/centrifugo", a.centrifugoSettings(), "")
	a.until("the first request", func(node *nodetest.App) error { // an app in a file is withheld until its predecessor is removed
		_, err := node.Call("GET", node.URL("/occupied?"+node.AblyQuery(nodetest.Ann)), "")
		return err
	})
	a.run.note("app %s: incarnation %d is served", a.id, a.incarnation)
}

func (a *changingApp) narrow() {
	setCapability := func(capability string) {
		a.capability = capability
		a.change("PATCH", "/keys/client", `{"capability":`+capability+`}`, "")
	}
	setCapability(narrowCapability)
	reverse := a.run.deny("its key was narrowed", a.client)
	time.Sleep(denialSpan)
	reverse()
	setCapability(wholeCapability)
}

func (a *changingApp) changeSecrets() {
	old := []*credential{a.client, a.pusher}
	a.client, a.pusher = a.newKey("client"), a.newSecret("Pusher secret", "")
	a.change("PUT", "/dialects/pusher", a.pusherSettings(), "")
	a.run.deny("its secret was changed", old...)
	time.Sleep(denialSpan)
}

func (a *changingApp) revoke() {
	a.capability = ""
	a.change("POST", "/keys/client/revoke", "", "")
	a.run.deny("its key was revoked", a.client)
	time.Sleep(denialSpan)
	if a.client, a.capability = a.newKey("client"), wholeCapability; a.inFile {
		a.apply()
	}
}

func (a *changingApp) disable() {
	a.request("PATCH", a.path(), `{"status":"disabled"}`, "")
	reverse := a.run.deny("its app was disabled", a.backend, a.client, a.pusher, a.centrifugo)
	time.Sleep(denialSpan)
	reverse()
	a.request("PATCH", a.path(), `{"status":"enabled"}`, "")
}

// recreate creates the next incarnation as soon as the cluster allows it.
func (a *changingApp) recreate() {
	a.exists = false
	a.change("DELETE", "", "", "status 404")
	a.run.deny("its app was deleted", a.backend, a.client, a.pusher, a.centrifugo)
	if a.inFile {
		a.request("POST", a.path()+"/purge", "", "")
	}
	a.create()
}

// deafen keeps a node that clients still reach from applying the partition log, for longer than RevocationBound. Random faults rarely do
// that at the moment of a change.
func (a *changingApp) deafen() {
	nodes, rng := a.run.Nodes(), a.operator.rng
	a.deaf = nodes[rng.IntN(len(nodes))]
	f := Fault{Kind: CutNode, Node: a.deaf.Index, For: denialSpan + 2*time.Second}
	if !a.run.Options.Persist && !a.deaf.isGateway() && rng.IntN(2) == 0 {
		f.Kind, f.Delay = SlowDisk, denialSpan // a node exits when a write takes 10 s
	}
	a.run.faults.Go(func() { a.run.hurt(f) })
}

// live makes every kind of change in a random order, each time under new clients. The clients of a deleted app stay beside those of the next.
func (a *changingApp) live() {
	type step struct {
		change func()
		linger time.Duration
	}
	recreate := step{a.recreate, denialSpan}
	steps := []step{{change: a.narrow}, {change: a.changeSecrets}, {change: a.revoke}, {change: a.disable}, recreate, recreate}
	a.operator.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	a.create()
	for _, step := range append(steps, step{change: func() {}}) {
		ctx, cancel := context.WithCancel(a.run.ctx)
		a.run.startClients(ctx, a)
		time.Sleep(settleSpan)
		if a.deaf = nil; a.hinders && a.operator.rng.IntN(2) == 0 {
			a.deafen()
		}
		step.change()
		time.AfterFunc(step.linger, cancel)
	}
}

// runAccess changes two apps under their clients while it plays a schedule, and judges G14.
func runAccess(t *testing.T, seed uint64, o Options, schedule Schedule) *Access {
	r := &accessRun{t: t}
	h, found := inBubble(t, seed, o, func(s *Sim) (*History, []Violation) {
		if r.Sim = s; !s.Ready() {
			s.fail("the new cluster does not get ready")
			return s.rec.History(), s.Failures()
		}
		time.Sleep(5 * time.Second) // the cluster adopts its feature level
		var running sync.WaitGroup
		running.Go(func() { s.Play(schedule) })
		for i, id := range []string{"created", "configured"} {
			hinders := schedule != nil && i == int(seed/2%2)
			running.Go((&changingApp{run: r, operator: r.newVisitor(), id: id, inFile: id == "configured", hinders: hinders}).live)
		}
		running.Wait()
		r.faults.Wait()
		r.clients.Wait()
		return s.rec.History(), append(CheckAccess(&r.observed), s.Failures()...)
	})
	if len(found) > 0 {
		Report(t.Output(), seed, schedule, h, found)
		t.Fail()
	}
	return &r.observed
}

// TestAccess has no faults, so it finds a planted bug every time. It also shows that every client of the scenario does something.
func TestAccess(t *testing.T) {
	t.Parallel()
	observed := runAccess(t, 0, Options{Nodes: 1, Clients: -1, NoHooks: true, Persist: true}, nil)
	active := map[string]map[string]bool{}
	for _, u := range observed.Uses {
		if incarnation := fmt.Sprint(u.Grant.App, " ", u.Grant.Incarnation); u.Author != nil || strings.HasPrefix(u.How, "a publish") {
			if active[incarnation] == nil {
				active[incarnation] = map[string]bool{}
			}
			active[incarnation][u.How] = true
		}
	}
	const subscriptions, publishes, otherReads = 5, 4, 1
	for incarnation, uses := range active {
		if len(uses) != subscriptions+publishes+otherReads+len(restReads) || len(active) != 6 {
			t.Errorf("one of %d incarnations, %s, was used only by %q", len(active), incarnation, sorted(uses))
		}
	}
}

func TestAccessUnderFaults(t *testing.T) {
	t.Parallel()
	for i := range *accessSeeds {
		seed := uint64(*first + i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o := Options{Clients: 1, NoHooks: true, Persist: seed%2 == 0, Gateways: int(seed % 3 / 2), Hasty: seed%4 == 3}
			schedule := Random(random(seed, 1), accessFaultSpan, o)
			// A disk has one hook, which deafen and Options.Persist use.
			schedule = slices.DeleteFunc(schedule, func(f Fault) bool { return f.Kind == BadDisk || f.Kind == FullDisk || f.Kind == SlowDisk && o.Persist })
			runAccess(t, seed, o, schedule)
		})
	}
}
