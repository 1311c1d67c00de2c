package wholenode

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/internal/appdata"
	"innkeeper/cmd/node/internal/apps/tenancy"
)

// export returns the lines of the app's export by kind.
func (a tenant) export() map[string][]string {
	kinds := map[string][]string{}
	for line := range strings.Lines(a.must(a.Admin("GET", "/v1/apps/"+a.ID+"/export", ""))) {
		var item struct{ Kind string }
		a.Must(json.Unmarshal([]byte(line), &item))
		kinds[item.Kind] = append(kinds[item.Kind], line)
	}
	return kinds
}

func (a tenant) sizes() map[string]tenancy.Size {
	var list []tenancy.Size
	a.Must(json.Unmarshal([]byte(a.must(a.Admin("GET", "/v1/apps/"+a.ID+"/data", ""))), &list))
	sizes := map[string]tenancy.Size{}
	for _, size := range list {
		sizes[size.Kind] = size
	}
	return sizes
}

const messagesKind = "messages and presence history"

func TestExportAndSizesCoverTheRegistry(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		t := c.T
		c.Backend.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "-rejected") {
				w.WriteHeader(http.StatusBadRequest)
			}
		})
		a, neighbor := tenant{c.App()}, tenant{c.App()}
		neighbor.ID = a.ID + "-2"
		a.create("first")
		neighbor.create("neighbor")
		neighbor.MustOpen("ably/websocket", nodetest.Ann, "private:next-door")
		neighbor.must(neighbor.rest("POST", "/channels/private:room/messages", `{"data":"next-door"}`))
		neighbor.Change("PUT", "/blocks/next-door", "")
		a.must(a.rest("POST", shopHistory, `{"clientId":"eve","data":"erased"}`))
		a.must(a.Admin("POST", "/messages/delete?client_id=eve&app="+a.ID, ""))
		time.Sleep(10 * time.Second) // the erasure also covers the attempts of the next seconds
		a.fill()
		time.Sleep(10 * time.Second)

		for i := range c.Nodes {
			view := tenant{a.On(i)}
			exported, sizes := view.export(), view.sizes()
			for _, entry := range appdata.Registry {
				lines, size := exported[entry.Name], sizes[entry.Name]
				// See TestOutboxCheckpointsBelongToTheirApp, TestReportedRestoresBelongToTheirApp and TestSlowRequestsShowInTheStatusAndBelongToTheirApp.
				testedElsewhere := slices.Contains([]string{"outbox checkpoints", "reported restores", "open requests of rules", "doubts of rules"}, entry.Name)
				if !testedElsewhere && (len(lines) == 0 || size.Bytes == 0) {
					t.Errorf("node %d exports %d %s, of %d bytes", i, len(lines), entry.Name, size.Bytes)
				}
				// The markers of streams are stored, but not exported.
				if missing := size.Items - int64(len(lines)); missing < 0 || missing > 0 && entry.Name != messagesKind {
					t.Errorf("node %d exports %d %s, and counts %d", i, len(lines), entry.Name, size.Items)
				}
				for _, foreign := range []string{neighbor.ID, "next-door", "erased"} {
					if text := strings.Join(lines, ""); strings.Contains(text, foreign) {
						t.Errorf("node %d exports %q: %.600s", i, foreign, text)
					}
				}
			}
			messages := strings.Join(exported[messagesKind], "")
			if n := strings.Count(messages, `"key":"private:`+former); n != 12 {
				t.Errorf("node %d exports %d of the 12 channels that span the partitions", i, n)
			}
			a.Expect(messages, `"key":"private:room","value":{"messages":[{`, `"id":"same-id"`, `"key":"presence:room","value":{"presence":[`)
			a.Expect(strings.Join(exported["state events"], ""), `"type":"occupied"`, `"user":"`+former+`-user"`)
		}
		a.awaitAdmin("/audit", "/v1/apps/"+a.ID+"/export", true)
	})
}

func TestAFormerAppCanBeExportedUntilItIsPurged(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Configure: withShop("first")}, func(c *nodetest.Cluster) {
		a := shopOf(c)
		large := strings.Repeat("x", 50_000) // the response begins before the export ends
		for range 3 {
			a.must(a.rest("POST", shopHistory, `{"data":"`+large+`"}`))
		}
		a.Must(c.Nodes[0].Reload(withShop("")))
		a.awaitAdmin("/v1/removals", `"state": "retained"`, true)
		if lines, size := a.export()[messagesKind], a.sizes()[messagesKind]; len(lines) != 3 || size.Items != 3 || size.Bytes < 3*int64(len(large)) {
			a.Fatalf("%d messages are exported, and the size is %+v", len(lines), size)
		}
		a.must(a.Admin("POST", "/v1/apps/shop/purge", ""))
		_, err := a.Admin("GET", "/v1/apps/shop/export", "")
		a.Refused(err, "409", "being removed")
		a.awaitAdmin("/v1/removals", "shop", false)
		for _, path := range []string{"shop/export", "shop/data", "a%20b/data"} {
			_, err = a.Admin("GET", "/v1/apps/"+path, "")
			a.Refused(err, "404")
		}
	})
}

func TestAppsCanBeMeasuredWhereNoMessagesAreStored(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 2}, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		a.MustOpen("ably/websocket", nodetest.Ann, "room")
		if sizes := a.sizes(); len(sizes) != len(appdata.Registry) || sizes[messagesKind].Items != 0 || sizes["state events"].Items == 0 {
			a.Fatalf("the sizes are %+v", sizes)
		}
	})
}
