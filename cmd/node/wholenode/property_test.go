package wholenode

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
)

var (
	firstSeed = flag.Uint64("first-seed", 1, "seed of the first random app")
	seeds     = flag.Uint64("seeds", 24, "number of random apps")
)

var namespaces = []string{"public", "private", "presence", "chat", "pusher-user"}

// signedChannel matches the channels for which a Pusher client needs a signature.
var signedChannel = regexp.MustCompile(`^(private|presence|pusher-user):[\w:-]+$`)

// model is what an app's accepted settings allow. It shares no code with the product.
type model struct {
	resources      []string        // of the Ably client's key
	boundary       string          // Centrifugo's; "" without that dialect
	open           map[string]bool // the Centrifugo namespaces, and whether clients may use them
	pusher         bool
	publicChannels string // the setting, or ""
	protectsPublic bool   // some setting covers the namespace public
}

func (m *model) ablyMay(channel string) bool {
	return slices.ContainsFunc(m.resources, func(resource string) bool {
		prefix, wildcard := strings.CutSuffix(resource, "*")
		return channel == resource || wildcard && strings.HasPrefix(channel, prefix)
	})
}

func (m *model) centrifugoMay(channel string) bool {
	isRootName := strings.HasPrefix(channel, "private:ablyroot-") // Pusher's name for it would mean another channel
	if m.pusher && signedChannel.MatchString(channel) && !isRootName {
		return false
	}
	namespace, _, found := strings.Cut(channel, m.boundary)
	if !found {
		namespace = ""
	}
	return m.open[namespace]
}

// pusherMay reports whether a client that has a signature for one name may use a channel.
func (m *model) pusherMay(signed, channel string) bool {
	signed = strings.ReplaceAll(signed, ";", ":")
	if root, ok := strings.CutPrefix(signed, "private-ablyroot-"); ok && root == channel && !strings.HasPrefix(root, "pusher-user:") {
		return true
	}
	public := m.publicChannels == "true" || m.publicChannels == "" && !m.protectsPublic
	return strings.Replace(signed, "-", ":", 1) == channel || public && strings.HasPrefix(channel, "public:")
}

// generator makes the random choices for one app.
type generator struct{ *rand.Rand }

func (g generator) of(choices ...string) string { return choices[g.IntN(len(choices))] }

func (g generator) channel() string {
	prefix := g.of(namespaces...) + g.of(":", ":", ":", ":", "-", "/", ";", ":"+g.of(namespaces...)+":")
	return g.of(prefix, prefix, prefix, prefix, "", strings.ToUpper(prefix)) + g.of("a", "b", "7", "cache-a")
}

// disguise returns a name by which some dialect might reach a channel.
func (g generator) disguise(channel string) string {
	escaped := strings.ReplaceAll(channel, ":", ";")
	return g.of(channel, channel, nodetest.PusherName(channel), nodetest.PusherName(channel), escaped, "private-ablyroot-"+escaped, "$"+channel, ":"+channel,
		"[?rewind=1]"+channel, channel+"#ann", "chat:"+channel, "#server-to-user-"+channel[len(channel)-1:], ":pusher:cache-misses")
}

// build creates the parts of an app in random order. The control API may refuse some combinations.
func (g generator) build(a *nodetest.App) (m model, key string) {
	accepted := func(method, path, body string) (string, bool) {
		answer, err := a.Admin(method, "/v1/apps/"+a.ID+path, body)
		if err != nil {
			a.Refused(err, "public_channels")
		}
		return answer, err == nil
	}
	steps := []func(){
		func() {
			setting, more := g.of("", "", "", "true", "false"), ""
			if setting != "" {
				more = `,"public_channels":` + setting
			}
			_, m.pusher = accepted("PUT", "/dialects/pusher", a.PusherSettings(more))
			m.publicChannels = setting
		},
		func() {
			boundary, open := g.of(":", ":", ":", "/"), map[string]bool{"": g.IntN(2) == 0}
			options := func(name string) string {
				return fmt.Sprintf(`"allow_subscribe_for_client":%[1]t,"allow_publish_for_client":%[1]t`, open[name])
			}
			var list []string
			for _, name := range namespaces {
				if g.IntN(2) == 0 {
					open[name] = g.IntN(2) == 0
					list = append(list, fmt.Sprintf(`{"name":%q,%s}`, name, options(name)))
				}
			}
			channel := fmt.Sprintf(`{"namespace_boundary":%q,"without_namespace":{%s},"namespaces":[%s]}`, boundary, options(""), strings.Join(list, ","))
			if _, ok := accepted("PUT", "/dialects/centrifugo", a.CentrifugoSettings(channel)); ok {
				_, hasPublic := open["public"]
				m.boundary, m.open, m.protectsPublic = boundary, open, m.protectsPublic || hasPublic || boundary != ":"
			}
		},
		func() {
			name := g.of(namespaces...)
			_, ok := accepted("POST", "/namespaces", `{"id":"`+name+`"}`)
			m.protectsPublic = m.protectsPublic || ok && name == "public"
		},
		func() {
			resources := []string{g.of(namespaces...) + ":*", g.channel()}
			if answer, ok := accepted("POST", "/keys", fmt.Sprintf(`{"capability":{%q:["*"],%q:["*"]}}`, resources[0], resources[1])); ok {
				var created struct{ Key string }
				a.Must(json.Unmarshal([]byte(answer), &created))
				key, m.resources = created.Key, resources
				m.protectsPublic = m.protectsPublic || strings.HasPrefix(resources[0], "public:") || strings.HasPrefix(resources[1], "public:")
			}
		},
	}
	a.Create()
	for _, i := range g.Perm(len(steps)) {
		steps[i]()
	}
	return m, key
}

// suspect is a client with restricted credentials.
type suspect struct {
	*nodetest.Session
	dialect string
	may     func(channel string) bool
	// try subscribes and publishes under a name, whatever the outcome. The text of the publish is "from-" and the dialect.
	try func(name string)
}

func suspects(a *nodetest.App, m *model, key, signed string) (list []suspect) {
	if key != "" {
		restricted := a.On(0)
		restricted.Key = key
		s := restricted.MustOpen("ably/websocket", nodetest.Ann)
		list = append(list, suspect{s, "ably", m.ablyMay, func(name string) {
			s.Ask(`"action":11,`, `"error":`, `{"action":10,"channel":%q}`, name)
			s.Publish(name, "from-ably")
		}})
	}
	if m.boundary != "" {
		s := a.MustOpen("centrifugo/websocket", nodetest.User{ID: "ann", Claims: withoutCaps.Claims})
		list = append(list, suspect{s, "centrifugo", m.centrifugoMay, func(name string) {
			s.Ask(`"subscribe":`, `"error":`, `{"id":2,"subscribe":{"channel":%q}}`, name)
			s.Publish(name, "from-centrifugo")
		}})
	}
	if m.pusher {
		s, member := a.MustOpen("pusher/websocket", nodetest.Ann), ""
		if strings.HasPrefix(signed, "presence-") {
			member = `{"user_id":"ann"}`
		}
		list = append(list, suspect{s, "pusher", func(channel string) bool { return m.pusherMay(signed, channel) }, func(name string) {
			if a.Subscribe(s, name, signed, member) == nil && strings.HasPrefix(name, "private-") {
				s.Send(fmt.Sprintf(`{"event":"client-e","channel":%q,"data":"from-pusher"}`, name))
			}
		}})
	}
	return list
}

// TestNoDialectWidensACredential follows messages instead of trusting answers: a client may receive from a channel, or publish on it, only
// if its own permissions cover that channel.
func TestNoDialectWidensACredential(t *testing.T) {
	var mu sync.Mutex
	accesses := map[string]int{}
	const appsPerCluster = 24
	t.Run("seeds", func(t *testing.T) {
		for first, end := *firstSeed, *firstSeed+*seeds; first < end; first += appsPerCluster {
			t.Run(fmt.Sprint(first), func(t *testing.T) {
				nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
					for seed := first; seed < min(first+appsPerCluster, end); seed++ {
						c.Go(fmt.Sprint("seed ", seed), func(a *nodetest.App) {
							checkAccess(a, generator{rand.New(rand.NewPCG(seed, 0))}, func(kind string) {
								mu.Lock()
								defer mu.Unlock()
								accesses[kind]++
							})
						})
					}
				})
			})
		}
	})
	if t.Log(accesses); len(accesses) < 6 && *seeds >= appsPerCluster {
		t.Error("some dialect never read or never wrote, so the test shows too little")
	}
}

var marker = regexp.MustCompile(`marker-(\d+)`)

func checkAccess(a *nodetest.App, g generator, count func(kind string)) {
	m, key := g.build(a)
	signed := nodetest.PusherName(g.channel())
	if !strings.HasPrefix(signed, "private-") && !strings.HasPrefix(signed, "presence-") {
		signed = "private-a"
	}
	channels := []string{"public:a", "private:a"}
	for range 12 {
		if channel := g.channel(); !slices.Contains(channels, channel) {
			channels = append(channels, channel)
		}
	}
	for _, root := range []string{strings.Replace(signed, "-", ":", 1), strings.TrimPrefix(signed, "private-ablyroot-")} {
		if root = strings.ReplaceAll(root, ";", ":"); !slices.Contains(channels, root) {
			channels = append(channels, root)
		}
	}
	observer := a.MustOpen("ably/websocket", nodetest.User{ID: "observer"}, channels...)
	clients := suspects(a, &m, key, signed)
	for _, s := range clients {
		s.try(signed)
		for _, channel := range channels {
			s.try(g.of(channel, nodetest.PusherName(channel)))
			s.try(g.disguise(channel))
		}
	}
	check := func(s suspect, verb, channel string) {
		if count(s.dialect + " " + verb); !s.may(channel) {
			a.Fatalf("the %s client %s %q; it has a Pusher signature for %q, and the app is %+v", s.dialect, verb, channel, signed, m)
		}
	}
	written, err := observer.Collect(nodetest.Spread)
	a.Must(err)
	for line := range strings.Lines(written) {
		var delivery struct{ Channel string }
		a.Must(json.Unmarshal([]byte(line), &delivery))
		for _, s := range clients {
			if strings.Contains(line, "from-"+s.dialect) {
				check(s, "writes", delivery.Channel)
			}
		}
	}
	for i, channel := range channels {
		a.Must(publishWith(a, a.Key, channel, fmt.Sprintf(`{"data":"marker-%d"}`, i)))
	}
	for _, s := range clients {
		read, err := s.Collect(nodetest.Spread)
		a.Must(err)
		for _, match := range marker.FindAllStringSubmatch(read, -1) {
			i, _ := strconv.Atoi(match[1])
			check(s, "reads", channels[i])
		}
	}
}
