package centrifugotest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/process"
)

var (
	centrifugoBinary = flag.String("centrifugo", "", "path of the Centrifugo binary to compare with")
	seeds            = flag.Int("seeds", 10, "number of generated sessions")
	firstSeed        = flag.Int("first", 1, "seed of the first generated session")
	transcript       = flag.Bool("transcript", false, "log each step with the answers of Centrifugo; use it with -v")
)

// sharedConfig is the config.json of both servers. The arguments are the two ports and the backend's two endpoints.
// Pings are rare, because a client answers them only while a step reads from it.
const sharedConfig = `{
  "http_server": {"address": "127.0.0.1", "port": %[1]d},
  "usage_stats": {"disabled": true},
  "sse": {"enabled": true}, "http_stream": {"enabled": true},
  "uni_sse": {"enabled": true}, "uni_http_stream": {"enabled": true}, "uni_websocket": {"enabled": true},
  "http_api": {"key": "api-key"},
  "grpc_api": {"enabled": true, "key": "api-key", "address": "127.0.0.1", "port": %[2]d},
  "client": {
    "token": {"hmac_secret_key": "token-secret"}, "user_id_http_header": "X-User", "ping_interval": "3600s",
    "channel_limit": 6, "recovery_max_publication_limit": 4, "history_max_publication_limit": 4,
    "proxy": {"connect": {
      "enabled": true, "endpoint": "%[3]s/connect", "timeout": "30s", "http_headers": ["Cookie"], "emulated_headers": ["X-Emulated"],
      "http": {"static_headers": {"X-Static": "yes"}, "status_to_code_transforms": [
        {"status_code": 401, "to_disconnect": {"code": 4501, "reason": "unauthorized"}},
        {"status_code": 429, "to_error": {"code": 429, "message": "later", "temporary": true}}]}}}
  },
  "proxies": [
    {"name": "grpc", "endpoint": "%[4]s", "timeout": "30s", "http_headers": ["Cookie"], "include_connection_meta": true},
    {"name": "binary", "endpoint": "%[3]s/binary", "timeout": "30s", "binary_encoding": true}
  ],
  "rpc": {
    "proxy": {"endpoint": "%[3]s/rpc", "timeout": "30s", "include_connection_meta": true}, "without_namespace": {"proxy_enabled": true}, "ping": {"enabled": true},
    "namespaces": [{"name": "grpc", "proxy_enabled": true, "proxy_name": "grpc"}, {"name": "binary", "proxy_enabled": true, "proxy_name": "binary"}, {"name": "off"}]
  },
  "channel": {
    "proxy": {"subscribe": {"endpoint": "%[3]s/subscribe", "timeout": "30s"}, "publish": {"endpoint": "%[3]s/publish", "timeout": "30s"}},
    "without_namespace": {"allow_subscribe_for_client": true, "allow_publish_for_subscriber": true},
    "namespaces": [
      {"name": "closed"},
      {"name": "history", "allow_subscribe_for_client": true, "allow_publish_for_client": true, "allow_history_for_subscriber": true,
       "history_size": 5, "history_ttl": "600s", "force_recovery": true, "allow_tags_filter": true, "allowed_delta_types": ["fossil"]},
      {"name": "cache", "allow_subscribe_for_client": true, "allow_subscribe_for_anonymous": true, "history_size": 1, "history_ttl": "600s",
       "force_recovery": true, "force_recovery_mode": "cache"},
      {"name": "presence", "allow_subscribe_for_client": true, "allow_subscribe_for_anonymous": true, "allow_presence_for_subscriber": true,
       "allow_publish_for_subscriber": true, "presence": true, "join_leave": true, "force_push_join_leave": true},
      {"name": "user", "allow_user_limited_channels": true},
      {"name": "regex", "allow_subscribe_for_client": true, "channel_regex": "^[0-9]+$", "publication_data_format": "json_object"},
      {"name": "proxied", "subscribe_proxy_enabled": true, "publish_proxy_enabled": true, "history_size": 5, "history_ttl": "600s"},
      {"name": "grpc", "subscribe_proxy_enabled": true, "subscribe_proxy_name": "grpc", "publish_proxy_enabled": true, "publish_proxy_name": "grpc"}
    ]
  }
}`

// optionsConfig has the options that change the answers to all clients, and those that sharedConfig leaves out. The arguments are the same.
const optionsConfig = `{
  "http_server": {"address": "127.0.0.1", "port": %[1]d},
  "usage_stats": {"disabled": true},
  "http_api": {"key": "api-key", "error_mode": "transport"},
  "client": {
    "token": {"hmac_secret_key": "token-secret", "audience": "chat"}, "subscription_token": {"enabled": true, "hmac_secret_key": "other-secret"},
    "allow_anonymous_connect_without_token": true, "disallow_anonymous_connection_tokens": true, "user_id_http_header": "X-User",
    "ping_interval": "3600s", "user_connection_limit": 1, "subscribe_to_user_personal_channel": {"enabled": true, "personal_channel_namespace": "personal"},
    "proxy": {"refresh": {"enabled": true, "endpoint": "%[3]s/refresh"}}
  },
  "channel": {
    "namespaces": [
      {"name": "personal"},
      {"name": "optional", "allow_subscribe_for_client": true, "history_size": 5, "history_ttl": "600s", "allow_recovery": true, "allow_positioning": true,
       "presence": true, "join_leave": true, "allow_presence_for_subscriber": true},
      {"name": "forbidden", "allow_subscribe_for_client": true, "history_size": 5, "history_ttl": "600s", "presence": true, "join_leave": true},
      {"name": "auto", "allow_subscribe_for_client": true, "history_size": 1, "history_ttl": "600s", "force_recovery": true, "force_recovery_mode": "cache",
       "auto_cache_recover": true},
      {"name": "delta", "allow_subscribe_for_client": true, "history_size": 5, "history_ttl": "600s", "force_recovery": true,
       "allowed_delta_types": ["fossil"], "delta_publish": true}
    ]
  }
}`

func needsCentrifugo(t *testing.T) {
	if *centrifugoBinary == "" {
		t.Skip("needs the real Centrifugo; run scripts/centrifugo")
	}
}

// startPeers starts Centrifugo with a configuration, and Innkeeper with the same one after edit has changed it.
func startPeers(t *testing.T, config string, nodes int, edit func(string) string) (reference, ours peer) {
	needsCentrifugo(t)
	b, dir, ports := startBackend(t), t.TempDir(), must(process.FreePorts(2))
	text, file := fmt.Sprintf(config, ports[0], ports[1], b.http, b.grpc), filepath.Join(dir, "config.json")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	server := must(process.Start(filepath.Join(dir, "log"), *centrifugoBinary, "--config", file))
	t.Cleanup(server.Stop)
	reference = peer{nodes: []string{address(ports[0])}, grpc: address(ports[1]), backend: b, memoryEngine: true}
	await(t, func() error {
		if err := server.Alive(); err != nil {
			t.Fatal(err)
		}
		if answer := callAPI(reference.nodes[0], "info", "{}"); !strings.Contains(answer, "nodes") {
			return fmt.Errorf("no answer from Centrifugo: %s", answer)
		}
		return nil
	})
	return reference, startInnkeeper(t, b, nodes, edit(text))
}

func startInnkeeper(t *testing.T, b *backend, nodes int, config string) peer {
	p := peer{backend: b}
	for _, m := range startCluster(t, nodes, config) {
		p.nodes, p.grpc = append(p.nodes, m.ClientAddr()), m.grpc
	}
	return p
}

// readTimeout is how long Innkeeper's counts and presence sets may take to catch up.
const readTimeout = 10 * time.Second

// compare runs a session against both servers, and describes each difference that the compatibility page does not explain.
func compare(t *testing.T, reference, ours peer, session []step) (differences []string) {
	page := strings.Join(strings.Fields(string(must(os.ReadFile("../../../../docs/reference/centrifugo-compatibility.md")))), " ")
	a, b := reference.session(t), ours.session(t)
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for i, s := range session {
		want, got := a.run(s), b.run(s)
		for deadline := time.Now().Add(readTimeout); s.read && s.differs == "" && got != want && time.Now().Before(deadline); <-poll.C {
			want, got = a.run(s), b.run(s)
		}
		if *transcript {
			t.Logf("%v\n%s", s, want)
		}
		switch {
		case strings.Contains(want, "failed: "):
			t.Fatalf("step %d, %v: the script waits for something that Centrifugo does not send:\n%s", i, s, want)
		case s.differs == "" && got != want:
			differences = append(differences, fmt.Sprintf("step %d, %v\nCentrifugo: %s\nInnkeeper:  %s", i, s, want, got))
		case s.differs != "" && got == want:
			differences = append(differences, fmt.Sprintf("step %d, %v: no longer differs; remove %q from the compatibility page", i, s, s.differs))
		case !strings.Contains(page, s.differs):
			differences = append(differences, fmt.Sprintf("step %d, %v: the compatibility page lacks %q", i, s, s.differs))
		}
	}
	return differences
}

func TestSameAnswersAsCentrifugo(t *testing.T) {
	reference, ours := startPeers(t, sharedConfig, 3, strings.Clone)
	check := func(name string, session []step) {
		t.Run(name, func(t *testing.T) {
			for i, difference := range compare(t, reference, ours, session) {
				if t.Error(difference); i == 2 && strings.HasPrefix(name, "seed") {
					break // Later steps would mostly repeat it.
				}
			}
		})
	}
	for _, script := range append(scripts(), libraryScripts()...) {
		check(script.name, script.steps)
	}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		check(fmt.Sprintf("seed-%d", seed), generate(seed, 150))
	}
}

func TestSameAnswersWithOtherOptions(t *testing.T) {
	reference, ours := startPeers(t, optionsConfig, 1, strings.Clone) // One node, because user_connection_limit applies to each.
	for _, difference := range compare(t, reference, ours, optionsScript()) {
		t.Error(difference)
	}
}

func TestComparisonFindsAPlantedDifference(t *testing.T) {
	reference, ours := startPeers(t, sharedConfig, 1, func(text string) string { return strings.Replace(text, `"history_size": 5`, `"history_size": 4`, 1) })
	var session []step
	for i := range 5 {
		session = append(session, publish("history:planted", fmt.Sprintf(`"data":%d`, i)))
	}
	session = append(session, post("history", "history:planted", `"limit":-1`))
	if found := compare(t, reference, ours, session); len(found) != 1 || !strings.HasPrefix(found[0], "step 5,") {
		t.Errorf("found %q, want one difference in the last step", found)
	}
}

func fields(channel, more string) string {
	return strings.TrimSuffix(fmt.Sprintf(`"channel":%q,%s`, channel, more), ",")
}

func connect(conn, claims string) step { return step{conn: conn, body: connectCommand(claims)} }

func command(conn, name, channel, more string) step {
	return step{conn: conn, channel: channel, body: fmt.Sprintf(`%q:{%s}`, name, fields(channel, more))}
}

func post(method, channel, more string) step {
	return step{path: "/api/" + method, channel: channel, body: "{" + fields(channel, more) + "}", read: strings.HasPrefix(method, "presence")}
}

func publish(channel, more string) step { return post("publish", channel, more) }

func (s step) answered(status int, answer string) step {
	s.status, s.answer = status, answer
	return s
}

func (s step) proxied(answer string) step { return s.answered(http.StatusOK, answer) }

func (s step) causes(pairs ...string) step {
	s.await = pairs
	return s
}

func (s step) differsBy(phrase string) step {
	s.differs = phrase
	return s
}

// generate returns a random session of five clients and a backend.
func generate(seed, length int) (session []step) {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	pick := func(options ...string) string { return options[r.IntN(len(options))] }
	users := map[string]string{"a": fmt.Sprint("a", seed), "pb": fmt.Sprint("b", seed), "sse": fmt.Sprint("a", seed), "http_stream": fmt.Sprint("c", seed), "anonymous": ""}
	login := func(conn string) step {
		return connect(conn, fmt.Sprintf(`{"sub":%q,"info":{"name":%q}}`, users[conn], conn))
	}
	session = append(session, login("a"), login("pb"), login("sse"), login("http_stream"), login("anonymous"))
	for i := range length {
		conn := pick("a", "pb", "sse", "http_stream", "anonymous")
		channel := pick("history:", "history:", "history:", "history:x", "presence:", "presence:", "cache:", "plain", "closed:", "unknown:", "$history:", "user:#a", "regex:") + fmt.Sprint(seed)
		position := fmt.Sprintf(`"offset":%d,"epoch":%q`, r.IntN(9), pick("$epoch", "$epoch", "$epoch", "", "other"))
		query := fmt.Sprintf(`"limit":%d,"reverse":%s%s`, r.IntN(8)-1, pick("true", "false"), pick("", `,"since":{`+position+"}"))
		data := pick(fmt.Sprintf(`"data":{"n":%d}`, i), fmt.Sprintf(`"data":"é <%d>"`, i))
		target := fmt.Sprintf(`"user":%q,"client":"$%s"`, users[conn], conn)
		var s step
		kind, version := r.IntN(19), ""
		// A channel has only versioned publications or none, because the engines differ otherwise. historyScript covers that.
		if strings.HasPrefix(channel, "history:x") {
			if version = fmt.Sprintf(`,"version":%d`, 1+r.IntN(20)); kind == 6 {
				kind++
			}
		}
		switch kind {
		case 0, 1:
			s = command(conn, "subscribe", channel, "")
		case 2:
			s = command(conn, "subscribe", channel, `"recover":true,`+position)
		case 3:
			token := sign(tokenSecret, fmt.Sprintf(`{"sub":%q,"channel":%q,"info":{"n":%d}}`, users[conn], channel, i))
			s = command(conn, "subscribe", channel, fmt.Sprintf(`"token":%q`, token))
		case 4, 5:
			s = command(conn, "unsubscribe", channel, "")
		case 6:
			s = command(conn, "publish", channel, data)
		case 7, 8, 9, 10:
			s = publish(channel, data+version+pick("", "", "", `,"skip_history":true`, `,"tags":{"k":"v"}`, `,"idempotency_key":"`+pick("x", "y")+`"`))
		case 11:
			s = command(conn, "history", channel, query)
		case 12:
			// historyScript covers a reverse query since offset 0, which the compatibility page lists.
			s = post("history", channel, strings.Replace(query, `true,"since":{"offset":0`, `true,"since":{"offset":1`, 1))
		case 13:
			s = command(conn, pick("presence", "presence_stats"), channel, "")
		case 14:
			s = post(pick("presence", "presence_stats", "presence", "history_remove"), channel, "")
		case 15:
			disconnect := step{path: "/api/disconnect", body: "{" + target + "}"}
			session, s = append(session, disconnect.causes(conn, "closed")), login(conn)
		case 16:
			s = post("subscribe", channel, target+pick("", ","+data, `,"info":{"by":"api"}`))
			s.joins = conn
		case 17:
			s = post("unsubscribe", channel, target)
			s.leaves = conn
		case 18:
			s = step{path: "/api/broadcast", channel: channel, body: fmt.Sprintf(`{"channels":[%q,"unknown:"],%s}`, channel, data+version)}
		}
		session = append(session, s)
	}
	return session
}
