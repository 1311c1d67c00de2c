package centrifugotest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

const clusterConfig = `{
  "http_server": {"internal_port": "9000"},
  "http_api": {"key": "api-key"},
  "grpc_api": {"enabled": true, "key": "grpc-key"},
  "health": {"enabled": true},
  "client": {"token": {"hmac_secret_key": "token-secret"}},
  "channel": {"namespaces": [{"name": "chat", "presence": true, "history_size": 10, "history_ttl": "60s", "allow_subscribe_for_client": true}]}
}`

func TestCluster(t *testing.T) {
	nodes := startCluster(t, 3, clusterConfig)
	login := func(t *testing.T, node int, claims string) (*socket, string) {
		c := dial(t, nodes[node].ClientAddr())
		return c, c.call(connectCommand(claims))
	}
	const ok = `{"result":{}}`

	t.Run("the API is only on the internal listener", func(t *testing.T) {
		const body = `{"channel":"a","data":1}`
		if code, text := request(http.MethodPost, "http://"+nodes[0].ClientAddr()+"/api/publish", body, "X-API-Key", apiKey); code != http.StatusNotFound {
			t.Errorf("client listener: %d %s", code, text)
		}
		expectContains(t, callAPI(nodes[0].api, "publish", body), ok)
		_, health := request(http.MethodGet, "http://"+nodes[0].api+"/health", "")
		expectContains(t, health, "{}")
		expectContains(t, callAPI(nodes[0].api, "info", "{}"), nodes[0].ID())
		expectContains(t, callGRPC(t, nodes[1].grpc, "Publish", message(1, "a", 2, "1"), "authorization", "apikey "+apiKey), "status 16")
		expectContains(t, callGRPC(t, nodes[1].grpc, "Publish", message(1, "chat:grpc", 2, "1"), "authorization", "apikey grpc-key"), "map[2:[map[1:[1]")
	})

	t.Run("blocking a user", func(t *testing.T) {
		c, _ := login(t, 1, `{"sub":"eve","channels":["chat:a"],"jti":"t1","meta":{"k":1}}`)
		expectContains(t, callAPI(nodes[0].api, "connections", `{"user":"eve"}`), `"transport":"websocket"`, `"chat:a":{}`, `"uid":"t1"`, `"meta":{"k":1}`)
		expectContains(t, callAPI(nodes[0].api, "block_user", `{"user":"eve"}`), ok)
		expectContains(t, c.awaitClose(), "closed 3503")
		_, reply := login(t, 1, `{"sub":"eve"}`)
		expectContains(t, reply, "closed 3503")
		expectContains(t, callAPI(nodes[2].api, "unblock_user", `{"user":"eve"}`), ok)
		_, reply = login(t, 2, `{"sub":"eve"}`)
		expectContains(t, reply, `"connect"`)
	})

	t.Run("revoking tokens", func(t *testing.T) {
		byID, _ := login(t, 1, `{"sub":"bob","jti":"t2"}`)
		old, _ := login(t, 2, `{"sub":"bob","iat":1000}`)
		recent, _ := login(t, 2, `{"sub":"bob","iat":3000}`)
		expectContains(t, callAPI(nodes[0].api, "revoke_token", `{"uid":"t2"}`), ok)
		expectContains(t, byID.awaitClose(), "closed 3005")
		expectContains(t, callAPI(nodes[0].api, "invalidate_user_tokens", `{"user":"bob","issued_before":2000}`), ok)
		expectContains(t, old.awaitClose(), "closed 3005")
		expectContains(t, recent.call(`"subscribe":{"channel":"chat:b"}`), `"subscribe"`)
		_, reply := login(t, 1, `{"sub":"bob","jti":"t2"}`)
		expectContains(t, reply, `"code":109`)
	})

	t.Run("an app from the control API", func(t *testing.T) {
		control := func(method, path, body string) string {
			code, text := request(method, "http://"+nodes[0].AdminAddr()+"/v1"+path, body, "Content-Type", "application/json")
			return fmt.Sprint(code, " ", text)
		}
		const path = "/apps/shop/dialects/centrifugo"
		expectContains(t, control(http.MethodPost, "/accounts/default/apps", `{"id":"shop","name":"shop"}`), "201")
		expectContains(t, control(http.MethodPut, path, `{}`), "already serves Centrifugo")
		expectContains(t, control(http.MethodPut, "/apps/centrifugo/dialects/centrifugo", `{}`), "409")
		expectContains(t, control(http.MethodPut, path, `{"path_prefix":"/shop","http_api":{"key":"xxxxx"}}`), "placeholder")
		shown := control(http.MethodPut, path, `{"path_prefix":"/shop","http_api":{"key":"shop-key"},"client":{"token":{"hmac_secret_key":"shop-secret"}}}`)
		if expectContains(t, shown, "200", "/shop"); strings.Contains(shown, "shop-key") || strings.Contains(shown, "shop-secret") {
			t.Errorf("the response shows a secret: %s", shown)
		}
		publish := func(url string, header ...string) int {
			code, _ := request(http.MethodPost, "http://"+nodes[0].api+url, `{"channel":"a","data":"shop"}`, header...)
			return code
		}
		c := dial(t, nodes[0].ClientAddr()+"/shop")
		expectContains(t, c.call(fmt.Sprintf(`"connect":{"token":%q}`, sign("shop-secret", `{"sub":"1","channels":["a"]}`))), `"connect"`)
		if own, foreign := publish("/shop/api/publish", "X-API-Key", "shop-key"), publish("/api/publish", "X-API-Key", "shop-key"); own != 200 || foreign != 401 || !c.awaitPush(`"shop"`) {
			t.Errorf("statuses %d and %d, client %s", own, foreign, c.closed)
		}
		expectContains(t, control(http.MethodPatch, path, `{"path_prefix":null,"hosts":["*.shop.example"]}`), "200")
		if code := publish("/api/publish", "X-API-Key", "shop-key", "Host", "WS.shop.example:443"); code != 200 {
			t.Errorf("by host: status %d", code)
		}
		expectContains(t, control(http.MethodDelete, path, ""), "204")
		expectContains(t, c.awaitClose(), "closed 3")
	})

	t.Run("a reload on one node reaches all and keeps clients", func(t *testing.T) {
		c, _ := login(t, 2, `{"sub":"ann","channels":["chat:r"]}`)
		if _, _, err := nodes[0].Reload(nodes[0].load(t, strings.Replace(clusterConfig, apiKey, "new-key", 1))); err != nil {
			t.Fatal(err)
		}
		await(t, func() error {
			if code, text := request(http.MethodPost, "http://"+nodes[2].api+"/api/publish", `{"channel":"chat:r","data":"reloaded"}`, "X-API-Key", "new-key"); code != 200 {
				return fmt.Errorf("the new key gets %d %s", code, text)
			}
			return nil
		})
		expectContains(t, callAPI(nodes[2].api, "info", "{}"), "the API key is missing or wrong")
		if !c.awaitPush("reloaded") {
			t.Error(c.closed)
		}
	})
}
