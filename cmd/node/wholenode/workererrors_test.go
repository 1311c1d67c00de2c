package wholenode

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestWorkerErrorsHaveNoInternalAddresses(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), "")
		leader := slices.Index(cluster.Nodes, cluster.Leader())
		follower := c.On((leader + 1) % len(cluster.Nodes))
		c.App = c.On(leader)
		line, stream := c.openJobStream()
		defer stream.Close()
		var opened struct{ Session string }
		c.Must(json.Unmarshal([]byte(line), &opened))
		cluster.Nodes[leader].Kill()
		plain := regexp.MustCompile(`"message":"(another node|worker groups are unavailable: the cluster)[a-z ,;]*"`)
		requests := map[string]string{
			"/worker-groups/agents/workers/w": `{"prefix":"private:"}`,
			"/jobs/attach":                    fmt.Sprintf(`{"session":%q}`, opened.Session),
		}
		answers := make(chan string, len(requests))
		time.Sleep(10 * time.Millisecond)
		for path, body := range requests {
			go func() {
				answer, err := follower.Call("POST", follower.URL(path), body, "Authorization", "Bearer "+c.workerKey)
				answers <- fmt.Sprint(answer, err)
			}()
		}
		for range requests {
			answer := <-answers
			if !plain.MatchString(answer) {
				t.Errorf("a worker has received %s", answer)
			}
			c.Expect(answer, "50003", "retry, or use another node")
		}
	})
}

func TestWorkerCanRetryABodyThatWasCutOff(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(cluster *nodetest.Cluster) {
		c := newChatApp(cluster.App(), "")
		for _, path := range []string{"/worker-groups/agents/workers/w", "/jobs/attach"} {
			conn, err := c.HTTP.Transport.(*http.Transport).DialContext(t.Context(), "tcp", nodetest.NodeIP(0)+nodetest.ClientPort)
			c.Must(err)
			defer conn.Close()
			// The first chunk is valid JSON, and the second has no header.
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: node\r\nAuthorization: Bearer %s\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n\r\n", path, c.workerKey)
			response, err := http.ReadResponse(bufio.NewReader(conn), nil)
			c.Must(err)
			body, err := io.ReadAll(response.Body)
			c.Must(err)
			c.Expect(response.Status+string(body), "503 ", "did not arrive completely")
		}
	})
}
