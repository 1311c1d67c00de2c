package centrifugotest

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"innkeeper/cmd/internal/testkit/process"
)

var innkeeperBinary = flag.String("innkeeper", "", "path of the innkeeper binary, for the test with a Flask backend")

// flaskBackend refuses the first request, so that a retry is tested too.
const flaskBackend = `
import sys, flask
app, seen, calls = flask.Flask("backend"), [], []

@app.post("/centrifugo/channel_events")
def receive():
    calls.append(1)
    if len(calls) == 1:
        return {"error": {"code": 100, "message": "not yet"}}
    for event in flask.request.get_json()["events"]:
        line = f"{event['type']} {event['channel']} {event['time_ms'] > 0};"
        if seen[-1:] != [line]:
            seen.append(line)
    return {"result": {}}

app.get("/seen")(lambda: "".join(seen))
app.run(host="127.0.0.1", port=int(sys.argv[1]))
`

// minimalConfig has only the keys that Centrifugo PRO needs for state events.
const minimalConfig = `{
  "engine": {"type": "redis"},
  "channel": {
    "proxy": {"state": {"endpoint": "http://%s/centrifugo/channel_events"}},
    "namespaces": [{"name": "%s", "presence": true, "state_proxy_enabled": true}]
  }
}`

func TestStateEventsReachFlaskWithoutRedis(t *testing.T) {
	if *innkeeperBinary == "" {
		t.Skip("needs Flask and the innkeeper binary; run scripts/centrifugo flask")
	}
	dir, ports := t.TempDir(), must(process.FreePorts(2))
	backend, clients, file, log := address(ports[0]), address(ports[1]), filepath.Join(dir, "config.json"), filepath.Join(dir, "log")
	configure := func(namespace string) {
		if err := os.WriteFile(file, fmt.Appendf(nil, minimalConfig, backend, namespace), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure("chat")
	t.Cleanup(must(process.Start(filepath.Join(dir, "flask.log"), "/usr/bin/python3", "-c", flaskBackend, fmt.Sprint(ports[0]))).Stop)
	// The file has no secret and no address, so they come from variables.
	server := must(process.Start(log, "env", "CENTRIFUGO_CLIENT_TOKEN_HMAC_SECRET_KEY="+tokenSecret,
		"CENTRIFUGO_HTTP_SERVER_ADDRESS=127.0.0.1", fmt.Sprint("CENTRIFUGO_HTTP_SERVER_PORT=", ports[1]),
		*innkeeperBinary, "serve", "--centrifugo-config", file, "--node.data_dir", filepath.Join(dir, "data"), "--node.drain_spread", "0s",
		"--node.admin_listen", address(0), "--node.cluster_listen", address(0), "--node.gossip_listen", address(0)))
	t.Cleanup(server.Stop)
	logged := func(text string) func() error {
		return func() error {
			if output := string(must(os.ReadFile(log))); !strings.Contains(output, text) {
				return fmt.Errorf("the log lacks %q:\n%s", text, output)
			}
			return nil
		}
	}
	seen := func(want string) func() error {
		return func() error {
			if _, got := request(http.MethodGet, "http://"+backend+"/seen", ""); got != want {
				return fmt.Errorf("the backend has seen %q, want %q", got, want)
			}
			return nil
		}
	}
	await(t, logged("clients=http://"))
	await(t, logged("Innkeeper needs no Redis"))

	c := dial(t, clients)
	expectContains(t, c.call(connectCommand(`{"sub":"1","channels":["unreported","chat:index"]}`)), `"chat:index"`)
	await(t, seen("occupied chat:index True;"))
	c.link.close()
	await(t, seen("occupied chat:index True;vacated chat:index True;"))

	configure("game")
	if err := server.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	await(t, func() error {
		if reply := dial(t, clients).call(connectCommand(`{"sub":"1","channels":["game:1"]}`)); !strings.Contains(reply, `"game:1"`) {
			return fmt.Errorf("the reloaded namespace is not served: %s", reply)
		}
		return nil
	})
}
