package centrifugotest

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestAPILibraries sends the requests of the official API libraries. TestSameAnswersAsCentrifugo sends them to Centrifugo too.
func TestAPILibraries(t *testing.T) {
	b := startBackend(t)
	server := startInnkeeper(t, b, 1, fmt.Sprintf(sharedConfig, 0, 0, b.http, b.grpc))
	for _, script := range libraryScripts() {
		t.Run(script.name, func(t *testing.T) {
			session := server.session(t)
			for _, s := range script.steps {
				await(t, func() error {
					got := session.run(s)
					for _, want := range s.expect {
						if strings.Contains(got, want) {
							continue
						}
						err := fmt.Errorf("%v\ngot %s\nwant it to contain %s", s, got, want)
						if !s.read {
							t.Fatal(err)
						}
						return err
					}
					return nil
				})
			}
		})
	}
}

func libraryScripts() []script {
	return []script{{"gocent", gocentScript()}, {"phpcent", phpcentScript()}, {"pycent", pycentScript()}}
}

func (s step) yields(texts ...string) step {
	s.expect = texts
	return s
}

func (s step) eventually(texts ...string) step {
	s.expect, s.read = texts, true
	return s
}

func (s step) on(channel string) step {
	s.channel = channel
	return s
}

const emptyResult = "200\n" + `{"result":{}}`

// infoFields are the fields of a node that the libraries require.
var infoFields = []string{`"nodes":[{`, `"name":`, `"uid":`, `"version":`, `"num_clients":`, `"num_users":`, `"num_channels":`, `"uptime":`}

// gocentScript follows gocent, which posts one command per line to /api. Its options for disconnect have Go's field names as keys.
func gocentScript() []step {
	line := func(method, params string) string {
		return fmt.Sprintf(`{"method":%q,"params":%s}`+"\n", method, params)
	}
	pipe := func(lines ...string) step {
		return to("/api", strings.Join(lines, "")).with("Authorization", "apikey "+apiKey, "Content-Type", "application/json")
	}
	call := func(method, params string) step { return pipe(line(method, params)) }
	return []step{
		connect("a", `{"sub":"go"}`), connect("b", `{"sub":"go"}`),
		command("a", "subscribe", "presence:go", ""),
		call("publish", `{"channel":"history:go","data":{"text":"\u003cb\u003e"},"tags":{"k":"v"},"idempotency_key":"k","delta":true,"version":1,"version_epoch":"e"}`).
			on("history:go").yields(`{"result":{"epoch":"*","offset":1}}`),
		call("broadcast", `{"channels":["history:go","unknown:go"],"data":2,"skip_history":true}`).yields(`{"responses":[{"result":{}},{"error":{"code":102,`),
		call("subscribe", `{"channel":"history:go","user":"go","info":{"n":1},"presence":true,"join_leave":true,"position":true,"recover":true,"data":{"n":2},"client":"$a"}`).
			causes("a", `"subscribe"`).yields(emptyResult, `"data":{"n":2}`),
		call("unsubscribe", `{"channel":"history:go","user":"go","client":"$a"}`).causes("a", `"unsubscribe"`).yields(emptyResult),
		call("presence", `{"channel":"presence:go"}`).eventually(`"user":"go"`),
		call("presence_stats", `{"channel":"presence:go"}`).eventually(`{"num_clients":1,"num_users":1}`),
		call("channels", `{"pattern":"presence:g?"}`).eventually(`{"channels":{"presence:go":{"num_clients":1}}}`),
		call("history", `{"channel":"history:go","since":{"epoch":"$epoch"},"limit":-1}`).on("history:go").yields(`"offset":1,"tags":{"k":"v"}}]`),
		pipe(line("history_remove", `{"channel":"history:go"}`), line("publish", `{"channel":"unknown:go","data":1}`), line("history", `{"channel":"history:go","limit":1}`)).
			yields(emptyResult + "\n" + `{"error":{"code":102,"message":"unknown channel"}}` + "\n" + `{"result":{"epoch":"*","offset":1,"publications":[]}}`),
		call("info", `{}`).differsBy("`info`").yields(infoFields...),
		call("disconnect", `{"user":"go","Disconnect":{"code":4000,"reason":"bye","reconnect":true},"ClientWhitelist":null,"client":"$b"}`).
			causes("b", "closed").yields(emptyResult, "closed 4000 bye"),
		call("disconnect", `{"user":"go","Disconnect":null,"ClientWhitelist":null}`).causes("a", "closed").yields(emptyResult, "closed 3503"),
	}
}

// phpcentScript follows phpcent, which sends every argument including defaults, and escapes slashes and non-ASCII text.
func phpcentScript() []step {
	call := func(method, body string) step {
		return to("/api/"+method, body).with("X-API-Key", apiKey, "Content-Type", "application/json")
	}
	return []step{
		connect("a", `{"sub":"php","info":{"name":"é"},"meta":{"k":1},"channels":["closed:php/1"]}`),
		command("a", "subscribe", "presence:php", ""),
		call("publish", `{"channel":"closed:php\/1","data":{"text":"\u00e9\/"},"skip_history":false}`).causes("a", `"pub"`).yields(emptyResult, `"text":"é/"`),
		call("broadcast", `{"channels":["history:php"],"data":[],"skip_history":false}`).on("history:php").yields(`{"responses":[{"result":{"epoch":"*","offset":1}}]}`),
		call("subscribe", `{"channel":"closed:php","user":"php","client":""}`).causes("a", `"subscribe"`).yields(emptyResult),
		call("unsubscribe", `{"channel":"closed:php","user":"php","client":""}`).causes("a", `"unsubscribe"`).yields(emptyResult),
		call("presence", `{"channel":"presence:php"}`).eventually(`"conn_info":{"name":"é"}`),
		call("presence_stats", `{"channel":"presence:php"}`).eventually(`{"num_clients":1,"num_users":1}`),
		call("channels", `{"pattern":""}`).eventually(`"presence:php":{"num_clients":1}`),
		call("history", `{"channel":"history:php","limit":0,"reverse":false}`).yields(`"offset":1,"publications":[]`),
		call("history", `{"channel":"history:php","limit":10,"reverse":false,"since":{"offset":0,"epoch":"$epoch"}}`).on("history:php").yields(`[{"data":[],"offset":1}]`),
		call("history_remove", `{"channel":"history:php"}`).yields(emptyResult),
		call("batch", `{"commands":[{"publish":{"channel":"history:php","data":{"n":2}}},{"history":{"channel":"history:php","limit":-1}}]}`).
			yields(`{"replies":[{"publish":{"epoch":"*","offset":2}},{"history":{`, `[{"data":{"n":2},"offset":2}]`),
		call("info", `{}`).differsBy("`info`").yields(infoFields...),
		call("disconnect", `{"user":"php","client":""}`).causes("a", "closed").yields(emptyResult, "closed 3503"),
	}
}

// pycentScript follows the Python package cent, which omits unset options and puts spaces between JSON tokens.
func pycentScript() []step {
	call := func(method, body string) step {
		return to("/api/"+method, body).with("X-API-Key", apiKey, "Content-Type", "application/json", "User-Agent", "centrifugal/pycent", "Accept-Encoding", "gzip, deflate")
	}
	later := time.Now().Add(time.Hour).Unix()
	return []step{
		connect("a", `{"sub":"py"}`), connect("b", `{"sub":"py"}`),
		command("a", "subscribe", "presence:py", ""),
		call("publish", `{"channel": "history:py", "data": {"text": "\ud83d\ude00"}, "skip_history": false, "tags": {"k": "v"}, "idempotency_key": "k"}`).
			on("history:py").yields(`"offset":1`),
		call("broadcast", `{"channels": ["history:py"], "b64data": "Mg=="}`).yields(`{"responses":[{"result":{"epoch":"*","offset":2}}]}`),
		call("subscribe", `{"user": "py", "channel": "history:py", "b64info": "e30=", "client": "$a", "b64data": "Mw==", "recover_since": {"offset": 2, "epoch": "$epoch"}, `+
			`"override": {"presence": {"value": false}, "force_recovery": {"value": true}}}`).on("history:py").causes("a", `"subscribe"`).yields(emptyResult, `"data":3`),
		call("unsubscribe", `{"user": "py", "channel": "history:py", "client": "$a"}`).causes("a", `"unsubscribe"`).yields(emptyResult),
		call("presence", `{"channel": "presence:py"}`).eventually(`"user":"py"`),
		call("presence_stats", `{"channel": "presence:py"}`).eventually(`{"num_clients":1,"num_users":1}`),
		call("channels", `{"pattern": "presence:py*"}`).eventually(`{"channels":{"presence:py":{"num_clients":1}}}`),
		call("history", `{"channel": "history:py", "limit": 1, "since": {"offset": 2, "epoch": "$epoch"}, "reverse": true}`).on("history:py").yields(`"text":"😀"`),
		call("history_remove", `{"channel": "history:py"}`).yields(emptyResult),
		call("batch", `{"commands": [{"publish": {"channel": "history:py", "data": 3}}, {"presence_stats": {"channel": "unknown:py"}}], "parallel": true}`).
			yields(`{"replies":[{"publish":{"epoch":"*","offset":3}},{"error":{"code":102,`),
		call("info", `{}`).differsBy("`info`").yields(infoFields...),
		call("refresh", fmt.Sprintf(`{"user": "py", "client": "$b", "expire_at": %d}`, later)).causes("b", `"refresh"`).yields(emptyResult),
		call("disconnect", `{"user": "py", "whitelist": ["$a"], "disconnect": {"code": 4501, "reason": "bye"}}`).causes("b", "closed").yields(emptyResult, "closed 4501 bye"),
	}
}
