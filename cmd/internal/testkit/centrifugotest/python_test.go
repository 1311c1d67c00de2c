package centrifugotest

import (
	"os/exec"
	"strings"
	"testing"
)

// pythonClient sends what the source of centrifuge-python sends, through the WebSocket library that this SDK uses. The handshake has an empty
// list of subprotocols and offers compression, the JSON has spaces and escapes, and the library sends WebSocket pings.
const pythonClient = `
import asyncio, json, sys, urllib.request, websockets

address, token, subscription_token = sys.argv[1:]

async def main():
    socket = await websockets.connect(f"ws://{address}/connection/websocket", subprotocols=[])
    print("extensions", [extension.name for extension in socket.extensions])
    inbox, last_id = [], 0

    async def take(wanted):
        while not any(map(wanted, inbox)):
            inbox.extend(json.loads(line) for line in (await socket.recv()).strip().split("\n"))
        found = next(filter(wanted, inbox))
        inbox.remove(found)
        print(json.dumps(found))

    async def call(method, /, **fields):
        nonlocal last_id
        last_id += 1
        await socket.send(json.dumps({"id": last_id, method: fields}))
        await take(lambda reply: reply.get("id") == last_id)

    async def push(kind):
        await take(lambda reply: kind in reply.get("push", {}))

    def api(method, **fields):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            urllib.request.Request(f"http://{address}/api/{method}", json.dumps(fields).encode(), {"X-API-Key": "api-key"})).read()

    await call("connect", token=token)
    await call("subscribe", channel="presence:python")
    await push("join")
    await call("presence_stats", channel="presence:python")
    await call("subscribe", channel="$history:python", token=subscription_token)
    await call("publish", channel="$history:python", data={"text": "é😀" * 100, "n": None})
    await push("pub")
    await call("history", channel="$history:python")
    await call("subscribe", channel="closed:python")
    await call("rpc", method="ping", data={})
    await (await socket.ping())
    await call("unsubscribe", channel="$history:python")
    api("unsubscribe", user="py", channel="presence:python")
    await push("unsubscribe")
    api("disconnect", user="py")
    await socket.wait_closed()
    print("closed", socket.close_code, socket.close_reason)

asyncio.run(asyncio.wait_for(main(), 120))
`

func TestSameAnswersToPython(t *testing.T) {
	config := strings.Replace(sharedConfig, `"sse":`, `"websocket": {"compression": true}, "sse":`, 1)
	reference, ours := startPeers(t, config, 1, strings.Clone)
	run := func(p peer) string {
		out, err := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", pythonClient,
			p.nodes[0], sign(tokenSecret, `{"sub":"py"}`), sign(tokenSecret, `{"sub":"py","channel":"$history:python"}`)).CombinedOutput()
		if err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		return anyClient.ReplaceAllString(epochField.ReplaceAllString(canonical(string(out)), `"epoch":"*"`), `$1"*"`)
	}
	want, got := run(reference), run(ours)
	if expectContains(t, want, "permessage-deflate", "é😀", `"num_clients":1`, `"code":103`, "closed 3503"); got != want {
		t.Errorf("Centrifugo:\n%s\nInnkeeper:\n%s", want, got)
	}
}
