package admin

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"innkeeper/transport/control/paging"
)

// Stored is what an operator can ask about messages on disk, and have deleted.
type Stored struct {
	Node string
	// List returns the sums of an app, or of all apps for "". It returns nil if no messages are kept.
	List func(app string) *StoredStats
	// Largest are the channels that take most of this node's disk.
	Largest func(most int) ([]StoredChannel, error)
	// Delete deletes the messages of a channel, of a client or of a client on a channel, in memory and on the disks of all nodes. "" is any.
	Delete func(ctx context.Context, app, channel, clientID string) (FoundMessages, error)
	// Deletions asks all members for the progress of the deletions.
	Deletions func(ctx context.Context) []Deletion
	// AcceptLoss gives up this node's damaged messages of which no copy is reachable.
	AcceptLoss func() (partitions int, err error)
	// Backup gets ready to write the messages of all nodes.
	Backup func(ctx context.Context) (write func(io.Writer) error, err error)
}

// FoundMessages counts what a deletion has selected, without replicas. Edits and presence events count as messages.
type FoundMessages struct {
	Messages int `json:"messages"`
	Channels int `json:"channels"`
	// Complete is false if the numbers are lower bounds. That does not limit the deletion.
	Complete bool `json:"complete"`
}

// StoredPage is the answer to GET /messages.
type StoredPage struct {
	Node      string      `json:"node"`
	DiskBytes uint64      `json:"disk_bytes"`
	Lacking   int         `json:"partitions_lacking"` // of which messages are still fetched from other nodes
	Fetched   int64       `json:"fetched_bytes"`      // from them, since the node started
	Copying   int         `json:"partitions_copying"` // that this node serves, and of which another one is yet to become a replica
	Refusing  bool        `json:"refusing"`
	Messages  []StoredSum `json:"messages"`
	Next      string      `json:"next,omitempty"`
	// Total covers the namespaces on all pages.
	Total StoredTotal `json:"total"`
	StoreHealth
	// Largest is there when it is asked for.
	Largest []StoredChannel `json:"largest_channels,omitempty"`
}

// StoredTotal is the sum of some namespaces.
type StoredTotal struct {
	Namespaces int   `json:"namespaces"`
	Publishes  int64 `json:"publishes"`
	Bytes      int64 `json:"bytes"`
}

// StoredChannel is how much a node has on disk of a channel, before it is compressed.
type StoredChannel struct {
	App       string `json:"app"`
	Channel   string `json:"channel"`
	Publishes int64  `json:"publishes"`
	Bytes     int64  `json:"bytes"`
}

// largestMax is how many of the largest channels or namespaces GET /messages lists at most.
const largestMax = 1000

// largestCount reads a parameter that asks for the largest items, or refuses the request. Without the parameter, it returns 0.
func largestCount(w http.ResponseWriter, r *http.Request, name string) (n int, ok bool) {
	text := cmp.Or(r.URL.Query().Get(name), "0")
	n, err := strconv.Atoi(text)
	if ok = err == nil && n >= 0 && n <= largestMax; !ok {
		refuse(w, http.StatusBadRequest, "parameter %s is %.100q; write a number from 0 to %d", name, text, largestMax)
	}
	return n, ok
}

// stored answers GET /messages.
func (h *handler) stored(w http.ResponseWriter, r *http.Request) {
	q, ok := pageQuery(w, r)
	if !ok {
		return
	}
	channels, ok := largestCount(w, r, "channels")
	if !ok {
		return
	}
	largest, ok := largestCount(w, r, "largest")
	if !ok {
		return
	}
	page := StoredPage{Node: h.Stored.Node, Messages: []StoredSum{}}
	if channels > 0 {
		var err error
		if page.Largest, err = h.Stored.Largest(channels); err != nil {
			refuse(w, http.StatusInternalServerError, "%v", err)
			return
		}
	}
	app := r.URL.Query().Get("app")
	if s := h.Stored.List(app); s != nil {
		page.DiskBytes, page.Lacking, page.Fetched, page.Copying, page.Refusing = s.DiskBytes, s.Fetching, s.Fetched, s.Copying, s.Refuses
		page.StoreHealth = s.Health
		page.addSums(s.Sums, app)
	}
	if largest > 0 {
		slices.SortFunc(page.Messages, func(a, b StoredSum) int {
			return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.App, b.App), cmp.Compare(a.Namespace, b.Namespace))
		})
		page.Messages = page.Messages[:min(len(page.Messages), largest)]
	}
	page.Messages, page.Next = paging.Slice(q, page.Messages, func(sum StoredSum) string { return sum.App + "/" + sum.Namespace })
	respondPage(w, r, page, page.Next)
}

// addSums adds the namespaces of an app, or of all apps if app is empty.
func (p *StoredPage) addSums(sums []StoredSum, app string) {
	for _, sum := range sums {
		if app == "" || sum.App == app {
			p.Messages = append(p.Messages, sum)
			p.Total = StoredTotal{p.Total.Namespaces + 1, p.Total.Publishes + sum.Publishes, p.Total.Bytes + sum.Bytes}
		}
	}
}

// deleteStored answers POST /messages/delete?app=…&channel=…&client_id=….
func (h *handler) deleteStored(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	app, channel, client := q.Get("app"), q.Get("channel"), q.Get("client_id")
	empty := func(name string) bool { return q.Has(name) && q.Get(name) == "" } // a value got lost; it does not mean any
	if app == "" || channel == "" && client == "" || empty("channel") || empty("client_id") {
		refuse(w, http.StatusBadRequest, "parameter app is %.100q, channel %.100q and client_id %.100q; specify the app and at least one of channel and client_id, and omit empty parameters", app, channel, client)
		return
	}
	if !h.knows(app) {
		refuse(w, http.StatusNotFound, "there is no app %.100q; there are: %.500s. Messages of a deleted app can be deleted at a node that still lists them under /messages (innkeeper messages usage)",
			app, cmp.Or(strings.Join(h.Apps(), ", "), "none"))
		return
	}
	found, err := h.Stored.Delete(r.Context(), app, channel, client)
	h.report(w, r, map[string]any{"deleted": map[string]string{"app": app, "channel": channel, "client_id": client}, "found": found}, err)
}

// knows reports whether an app exists, or existed and left messages here. A node that is cut off may not know new ones, and refuses none.
func (h *handler) knows(app string) bool {
	if h.HasApp != nil && h.HasApp(app) || h.Stale != nil && h.Stale() != "" {
		return true
	}
	s := h.Stored.List(app)
	return s != nil && slices.ContainsFunc(s.Sums, func(sum StoredSum) bool { return sum.App == app })
}

// backupStored answers GET /backup/messages.
func (h *handler) backupStored(w http.ResponseWriter, r *http.Request) {
	write, err := h.Stored.Backup(r.Context())
	if err != nil {
		h.refuseChange(w, r, err)
		return
	}
	h.download(w, r, "backup of messages aborted", write)
}
