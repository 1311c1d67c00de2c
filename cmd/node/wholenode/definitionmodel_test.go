package wholenode

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

var definitionSeeds = flag.Int("definition-seeds", 3, "how many seeds TestPrintedListedAndServedObjectsAgree runs")

// appObjects are what both the file and the control API define for the app demo, as "KIND ID".
var appObjects = []string{"key a", "key b", "namespace a", "namespace b", "rule a", "rule b", "dialect pusher"}

// objectLine finds the kind and the ID in a printed line.
var objectLine = regexp.MustCompile(`^(\w+) (?:demo\.)?(\w+)`)

// definitionModel predicts the objects of the app demo. Each version of an object has its own secret.
type definitionModel struct {
	tenant
	rng          *rand.Rand
	file, stored map[string]string   // object → secret
	issued       map[string][]string // object → all secrets that it has had
	history      []string
}

func TestPrintedListedAndServedObjectsAgree(t *testing.T) {
	for seed := range *definitionSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
				c.Backend.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
					fmt.Fprintf(w, `{"action":"reject","reason":%q}`, r.URL.Path)
				})
				m := &definitionModel{tenant: tenant{c.Demo()}, rng: rand.New(rand.NewPCG(uint64(seed), 0)), stored: map[string]string{}, issued: map[string][]string{}}
				for step := range 24 {
					if secret := fmt.Sprintf("secret%02d", step); m.rng.IntN(3) == 0 {
						m.changeFile(secret)
					} else {
						m.callAPI(appObjects[m.rng.IntN(len(appObjects))], secret)
					}
					m.checkListed()
					m.checkServed()
				}
			})
		})
	}
}

func objectJSON(object, secret string) string {
	switch kind, id, _ := strings.Cut(object, " "); kind {
	case "key":
		return fmt.Sprintf(`{"key":"demo.%s:%s"}`, id, secret)
	case "namespace":
		return fmt.Sprintf(`{"id":%q,"mutable_messages":true}`, id)
	case "rule":
		return fmt.Sprintf(`{"id":%q,"source":"channel.before_publish","channels":"^hook-%[1]s","target":{"url":"http://%s/%s"}}`, id, nodetest.BackendAddr, secret)
	}
	return fmt.Sprintf(`{"app_id":"demo","key":"demo","secret":%q}`, secret)
}

// callAPI deletes an object if it exists, and otherwise creates it.
func (m *definitionModel) callAPI(object, secret string) {
	m.history = append(m.history, "API: "+object)
	kind, id, _ := strings.Cut(object, " ")
	switch list := "/" + kind + "s"; {
	case m.file[object] != "":
		_, err := m.Admin("DELETE", "/v1/apps/demo"+list+"/"+id, "")
		m.Refused(err, "read-only")
		return
	case m.stored[object] != "":
		m.Change("DELETE", list+"/"+id, "")
		delete(m.stored, object)
		return
	case kind == "key":
		var created struct{ Key string }
		m.Must(json.Unmarshal([]byte(m.Change("POST", list, `{"id":"`+id+`"}`)), &created))
		_, secret, _ = strings.Cut(created.Key, ":")
	case kind == "dialect":
		m.Change("PUT", list+"/"+id, objectJSON(object, secret))
	default:
		m.Change("POST", list, objectJSON(object, secret))
	}
	m.stored[object], m.issued[object] = secret, append(m.issued[object], secret)
}

// changeFile puts a random file into effect, by a random method.
func (m *definitionModel) changeFile(secret string) {
	before := m.origins()
	parts := map[string][]string{"key": {`{"key":"demo.version:` + secret + `"}`}} // a node ignores a file that has not changed
	m.file = map[string]string{}
	for _, object := range appObjects {
		if kind, _, _ := strings.Cut(object, " "); m.rng.IntN(3) == 0 {
			m.file[object], m.issued[object] = secret, append(m.issued[object], secret)
			parts[kind] = append(parts[kind], objectJSON(object, secret))
			delete(m.stored, object)
		}
	}
	settings := fmt.Sprintf(`,"namespaces":[%s],"rules":[%s]`, strings.Join(parts["namespace"], ","), strings.Join(parts["rule"], ","))
	for _, section := range parts["dialect"] {
		settings += `,"pusher":` + section
	}
	file := demoFile(","+strings.Join(parts["key"], ","), settings)
	method := []string{"apply", "reload", "restart"}[m.rng.IntN(3)]
	m.history = append(m.history, fmt.Sprint(method, ": ", m.file))
	printed := m.must(m.Admin("POST", "/v1/configuration/changes", `{"apps":`+file+`}`))
	m.checkPrinted(printed, before)
	switch method {
	case "apply":
		m.Expect(m.must(m.apply(file)), printed)
		return
	case "reload":
		m.Must(m.Nodes[0].Reload(withApps(m.T, file)))
	default:
		withApps(m.T, file)(&m.Nodes[0].Config)
		restart(m.Cluster)
	}
	time.Sleep(nodetest.Spread)
}

func (m *definitionModel) origins() map[string]string {
	origins := map[string]string{}
	for object := range m.stored {
		origins[object] = "log"
	}
	for object := range m.file {
		origins[object] = "configuration"
	}
	return origins
}

// compare ignores what is not among appObjects.
func (m *definitionModel) compare(what string, got, want map[string]string) {
	if slices.ContainsFunc(appObjects, func(object string) bool { return got[object] != want[object] }) {
		m.Fatalf("%s are %v, want %v, after:\n%s", what, got, want, strings.Join(m.history, "\n"))
	}
}

func objectOfLine(line string) string {
	return strings.Join(objectLine.FindStringSubmatch(line)[1:], " ")
}

// checkPrinted replays the printed changes on the previous origins.
func (m *definitionModel) checkPrinted(response string, origins map[string]string) {
	var printed struct{ Changes []config.AppChange }
	m.Must(json.Unmarshal([]byte(response), &printed))
	for _, change := range printed.Changes {
		line, takenOver := strings.CutPrefix(change.Text, "the file takes over ")
		switch object := objectOfLine(line); {
		case change.Op == "remove":
			delete(origins, object)
		case change.Op == "add" && origins[object] == "", takenOver:
			origins[object] = "configuration"
		}
	}
	m.compare("the printed objects", origins, m.origins())
}

func (m *definitionModel) checkListed() {
	listed, shown := map[string]string{}, map[string]string{}
	for _, kind := range []string{"key", "namespace", "rule", "dialect"} {
		var list []map[string]any
		m.Must(json.Unmarshal([]byte(m.Change("GET", "/"+kind+"s", "")), &list))
		for _, item := range list {
			listed[fmt.Sprint(kind, " ", item["id"])] += fmt.Sprint(cmp.Or(item["keptIn"], item["kept_in"]))
		}
	}
	m.compare("the listed objects", listed, m.origins())
	var effective struct {
		Apps []struct {
			Objects []struct{ Text, KeptIn string }
		}
	}
	m.Must(json.Unmarshal([]byte(m.must(m.get("/v1/configuration/effective"))), &effective))
	for _, line := range effective.Apps[0].Objects {
		shown[objectOfLine(line.Text)] += line.KeptIn
	}
	m.compare("the objects of config show", shown, m.origins())
}

// checkServed tries every version that each object has ever had.
func (m *definitionModel) checkServed() {
	served, want := map[string]string{}, maps.Clone(m.stored)
	maps.Copy(want, m.file)
	for object, secrets := range m.issued {
		if strings.HasPrefix(object, "namespace") { // its versions are all alike
			secrets = secrets[len(secrets)-1:]
		}
		for _, secret := range secrets {
			if m.serves(object, secret) {
				served[object] += secret
			}
		}
	}
	m.compare("the served objects", served, want)
}

func (m *definitionModel) serves(object, secret string) bool {
	switch kind, id, _ := strings.Cut(object, " "); kind {
	case "key":
		return m.publishWith("demo."+id+":"+secret, "room") == nil
	case "namespace":
		var published struct{ Serials []string }
		path := "/channels/" + id + ":room/messages"
		m.Must(json.Unmarshal([]byte(m.must(m.rest("POST", path+"?v=5", `{"data":"first"}`))), &published))
		_, err := m.rest("PATCH", path+"/"+url.PathEscape(published.Serials[0])+"?v=5", `{"action":1,"data":"second"}`)
		return err == nil
	case "rule":
		return strings.Contains(fmt.Sprint(m.publishWith(m.Key, "hook-"+id)), secret)
	}
	client := *m.App
	client.Secret = secret
	session, err := client.Open("pusher/websocket", nodetest.Ann, "private:room")
	if session != nil {
		session.Close()
	}
	return err == nil
}
