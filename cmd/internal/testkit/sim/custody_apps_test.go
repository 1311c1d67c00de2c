//go:build integration

package sim

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// standing is what the operator has last done with an app ID.
type standing int

const (
	unused    standing = iota
	inFile             // its app is in the configuration file
	atRunTime          // its app was created through the control API
	kept               // its app has left the file, and was not purged
	unowned            // its app was created after a backup, which was restored with later messages
)

// holding is an app ID with the customer whose data it should have. It is a value, so a copy describes a backup.
type holding struct {
	id       string
	standing standing
	customer int
	account  string
	key      string
	extended bool // the app of the file has a key that was created at run time
	owed     []Writing
}

func (h *holding) served() bool { return h.standing == inFile || h.standing == atRunTime }
func (h *holding) path() string { return "/v1/apps/" + h.id }

// custodyChannels are those of every customer. All but the last are stored.
var custodyChannels = []string{"private:a", "private:b", "private:c", "private:d", memoryChannel}

var writingText = regexp.MustCompile(`writing-(\d+)-(\d+)`)

// configure writes the current file. Only the apps under test store messages.
func (r *custodyRun) configure(cfg *config.Config) {
	cfg.Channels.Retention = custodyRetention
	cfg.Apps = []config.App{{ID: App, Keys: cfg.Apps[0].Keys}}
	for _, h := range r.holdings {
		if h.standing == inFile {
			cfg.Apps = append(cfg.Apps, config.App{
				ID: h.id, Account: h.account, Keys: []config.Key{{Key: h.key, Capability: map[string][]string{"*": {"*"}}}},
				Namespaces: []config.Namespace{{ID: "private", Persist: new(24 * time.Hour)}},
			})
		}
	}
}

// reload gives all running nodes the current file.
func (r *custodyRun) reload() {
	for _, n := range r.running() {
		if _, _, err := n.process.Load().node.Reload(n.config()); err != nil {
			r.fail("node %d does not reload its file: %v", n.Index, err)
		}
	}
	time.Sleep(nodetest.Spread)
}

// until repeats an attempt on random nodes until it succeeds. It does nothing once the run has failed.
func (r *custodyRun) until(h *holding, what string, attempt func(*nodetest.App) error) {
	var err error
	if len(r.Failures()) == 0 && !await(custodyWait, 500*time.Millisecond, func() bool {
		r.operator.visit(r.ctx, r.running(), &credential{Grant: Grant{App: h.id}, secret: h.key}, func(a *nodetest.App) { err = attempt(a) })
		return err == nil
	}) {
		r.fail("app %s: %s does not succeed: %v", h.id, what, err)
	}
}

// request sends a request to the admin listener. An error that contains done shows that an earlier attempt has succeeded.
func (r *custodyRun) request(h *holding, method, path, body, done string) (answer string) {
	r.until(h, method+" "+path, func(a *nodetest.App) (err error) {
		answer, err = a.Admin(method, path, body)
		return unless(err, done)
	})
	return answer
}

func messagesURL(a *nodetest.App, channel string) string {
	return a.URL("/channels/" + channel + "/messages?" + a.AblyQuery(nodetest.User{WithKey: true}))
}

// write publishes on every channel.
func (r *custodyRun) write(h *holding) {
	for _, channel := range custodyChannels {
		r.writings++
		w := Writing{h.customer, r.writings}
		r.until(h, "a publish", func(a *nodetest.App) error {
			_, err := a.Call("POST", messagesURL(a, channel), fmt.Sprintf(`{"data":"writing-%d-%d"}`, w.Customer, w.Number))
			if err == nil && channel != memoryChannel {
				h.owed = append(slices.Clip(h.owed), w)
			}
			return err
		})
	}
}

// read records what the channels have, if all of them can be read.
func (r *custodyRun) read(h *holding, a *nodetest.App) error {
	reading := Reading{At: time.Now(), App: h.id, Customer: h.customer, Owed: h.owed}
	for _, channel := range custodyChannels {
		text, err := a.Call("GET", messagesURL(a, channel)+"&limit=1000", "")
		if err != nil {
			return err
		}
		for _, match := range writingText.FindAllStringSubmatch(text, -1) {
			customer, _ := strconv.Atoi(match[1])
			number, _ := strconv.Atoi(match[2])
			reading.Found = append(reading.Found, Writing{customer, number})
		}
	}
	r.readings = append(r.readings, reading)
	return nil
}

// use lets every app that should be served publish and read.
func (r *custodyRun) use() {
	for i := range r.holdings {
		if h := &r.holdings[i]; h.served() {
			r.write(h)
			r.until(h, "reading", func(a *nodetest.App) error { return r.read(h, a) })
		}
	}
}

// nextCustomer gives an ID to a new customer. With sameKey, an app in the file reuses the secret that such apps had before.
func (r *custodyRun) nextCustomer(h *holding, s standing, sameAccount, sameKey bool) {
	r.customers++
	next := holding{id: h.id, standing: s, customer: r.customers, account: fmt.Sprint("account", r.customers), key: h.id + ".root:shared"}
	if sameAccount && h.account != "" {
		next.account = h.account
	}
	if !sameKey {
		next.key = fmt.Sprint(h.id, ".root:secret", r.customers)
	}
	*h = next
	r.note("app %s: customer %d of %s", h.id, h.customer, h.account)
}

// ensureAccount creates an account, unless it exists. One that only the file names would end with its last app.
func (r *custodyRun) ensureAccount(h *holding) {
	r.request(h, "POST", "/v1/accounts", `{"id":"`+h.account+`"}`, "already exists")
}

func (r *custodyRun) newKey(h *holding) string {
	var created struct{ Key string }
	if answer := r.request(h, "POST", h.path()+"/keys", `{}`, ""); json.Unmarshal([]byte(answer), &created) != nil {
		r.fail("app %s: the new key is %q", h.id, answer)
	}
	return created.Key
}

// The steps below report whether they apply to the ID as it is.

func (r *custodyRun) create(h *holding) bool {
	if h.standing != unused {
		return false
	}
	r.nextCustomer(h, atRunTime, r.chance(), false)
	r.ensureAccount(h)
	r.request(h, "POST", "/v1/accounts/"+h.account+"/apps", `{"id":"`+h.id+`"}`, "already exists")
	r.request(h, "POST", h.path()+"/namespaces", `{"id":"private","persist":"24h"}`, "already exists")
	h.key = r.newKey(h)
	return true
}

func (r *custodyRun) addToFile(h *holding) bool {
	switch {
	case h.standing == unused:
		r.nextCustomer(h, inFile, r.chance(), r.chance())
	case h.standing == kept:
		h.standing = inFile
	case h.standing == unowned:
		r.ensureAccount(h)
		r.request(h, "POST", h.path()+"/assign", `{"accountId":"`+h.account+`"}`, "")
		h.standing = inFile
	default:
		return false
	}
	r.reload()
	return true
}

// extend creates a key for an app of the file.
func (r *custodyRun) extend(h *holding) bool {
	if h.standing != inFile || h.extended {
		return false
	}
	r.newKey(h)
	h.extended = true
	return true
}

func (r *custodyRun) dropFromFile(h *holding) bool {
	if h.standing != inFile {
		return false
	}
	h.standing = kept
	r.reload()
	return true
}

// remove deletes an app or purges its data, with the command that the operator would use.
func (r *custodyRun) remove(h *holding) bool {
	switch {
	case h.standing == atRunTime, h.standing == kept && h.extended:
		r.request(h, "DELETE", h.path(), "", "status 404")
	case h.standing == kept, h.standing == unowned:
		r.request(h, "POST", h.path()+"/purge", "", "")
	default:
		return false
	}
	if r.backup != nil {
		r.backup.removedSince[h.id] = true
	}
	h.standing, h.extended, h.owed = unused, false, nil
	return true
}

// reuse gives an ID to another account in the file, although the operator has not purged it.
func (r *custodyRun) reuse(h *holding) bool {
	former := *h
	if h.standing != inFile && h.standing != kept && h.standing != unowned {
		return false
	}
	r.nextCustomer(h, inFile, false, former.standing == kept && r.chance())
	for _, n := range r.running() { // a reload would refuse the file
		r.restartAt(n, r.levels[n.Index])
	}
	r.resolve(h, former)
	return true
}

// resolve checks that the cluster withholds an app whose ID has the data of a former customer. The operator then removes that data, or
// corrects the file.
func (r *custodyRun) resolve(h *holding, former holding) {
	r.until(h, "finding app_withheld in the status", func(a *nodetest.App) error {
		if r.read(h, a) == nil {
			r.fail("app %s is served, although its ID has the data of customer %d", h.id, former.customer)
			return nil
		}
		status, err := a.Admin("GET", "/cluster?health=true", "")
		if err == nil && !strings.Contains(status, "app "+h.id+" is not served") {
			err = fmt.Errorf("the status is %s", status)
		}
		return err
	})
	if former.standing == inFile {
		former.standing = kept
	}
	if former.standing != atRunTime && r.chance() || !r.remove(&former) {
		r.note("app %s: the file is corrected for customer %d", h.id, former.customer)
		*h = former
		r.reload()
		return
	}
	r.awaitRemovals()
}

// awaitRemovals waits until no data is being removed.
func (r *custodyRun) awaitRemovals() {
	r.until(&r.holdings[0], "the end of all removals", func(a *nodetest.App) error {
		list, err := a.Admin("GET", "/v1/removals", "")
		if err == nil && strings.Contains(list, `"removing"`) {
			err = fmt.Errorf("the removals are %s", list)
		}
		return err
	})
}
