package admin

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/transport/control/paging"
)

// StoreHealth describes the repair and maintenance of a node's message store.
type StoreHealth struct {
	Corruptions      uint64        `json:"corruptions"`             // detected since the node started
	Damaged          int           `json:"partitions_damaged"`      // awaiting repair
	Unrepairable     int           `json:"partitions_unrepairable"` // damaged, with no intact copy reachable
	DeletionsPending int           `json:"deletions_pending"`       // not yet erased from this node's files
	Reclaimable      int64         `json:"reclaimable_bytes"`
	Scrubbed         int64         `json:"-"` // bytes
	ScrubAge         time.Duration `json:"-"`
	SurplusRemoved   int64         `json:"-"` // partitions
	Queued           int64         `json:"-"` // bytes
	Stalled          time.Duration `json:"-"`
}

var (
	storedCorruptions  = desc("stored_corruptions_total", "Times that this node found a corrupt or truncated file in its message store.")
	storedDamaged      = desc("stored_partitions_damaged", "Partitions whose stored messages on this node await repair.")
	storedUnrepairable = desc("stored_partitions_unrepairable", "Damaged partitions of which no intact copy is reachable.")
	storedScrubbed     = desc("stored_scrubbed_bytes_total", "Bytes that the background scrub has verified.")
	storedScrubAge     = desc("stored_scrub_age_seconds", "Time since the last complete scrub, or since the message store was opened.")
	storedDeletions    = desc("stored_deletions_pending", "Message deletions that are not yet erased from this node's files.")
	storedReclaimable  = desc("stored_reclaimable_bytes", "Uncompressed size of deleted and expired messages that await compaction.")
	storedSurplus      = desc("stored_surplus_partitions_removed_total", "Surplus partition copies that this node has removed.")
	storedQueue        = desc("stored_write_queue_bytes", "Bytes waiting to be written to the message store.")
	storedStall        = desc("stored_write_stall_seconds", "Age of the message store's commit in progress, or 0.")
)

func (s *StoreHealth) collect(out chan<- prometheus.Metric) {
	counter(out, storedCorruptions, s.Corruptions)
	gauge(out, storedDamaged, s.Damaged)
	gauge(out, storedUnrepairable, s.Unrepairable)
	counter(out, storedScrubbed, uint64(s.Scrubbed))
	gauge(out, storedScrubAge, s.ScrubAge.Seconds())
	gauge(out, storedDeletions, s.DeletionsPending)
	gauge(out, storedReclaimable, s.Reclaimable)
	counter(out, storedSurplus, uint64(s.SurplusRemoved))
	gauge(out, storedQueue, s.Queued)
	gauge(out, storedStall, s.Stalled.Seconds())
}

// DeletionsPage is the response to GET /messages/deletions.
type DeletionsPage struct {
	Deletions []Deletion `json:"deletions"` // the oldest first
	Next      string     `json:"next,omitempty"`
}

// Deletion is a deletion of messages with its progress. An empty channel or client id matches any.
type Deletion struct {
	ID       string           `json:"id"`
	App      string           `json:"app"`
	Channel  string           `json:"channel"`
	ClientID string           `json:"client_id"`
	Time     time.Time        `json:"time"`
	Erased   bool             `json:"erased"` // from the files of all members
	Pending  []PendingErasure `json:"pending,omitempty"`
}

// PendingErasure explains why a member has not confirmed a deletion.
type PendingErasure struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

func (h *handler) deletions(w http.ResponseWriter, r *http.Request) {
	q, ok := pageQuery(w, r)
	if !ok {
		return
	}
	app := r.URL.Query().Get("app")
	list := slices.DeleteFunc(append([]Deletion{}, h.Stored.Deletions(r.Context())...), func(d Deletion) bool { return app != "" && d.App != app })
	list, next := paging.Slice(q, list, func(d Deletion) string { return fmt.Sprintf("%013d-%s", d.Time.UnixMilli(), d.ID) })
	respondPage(w, r, DeletionsPage{list, next}, next)
}

// AcceptedLoss is the response to POST /messages/accept-loss.
type AcceptedLoss struct {
	Node       string `json:"node"`
	Partitions int    `json:"partitions"` // that are available again
}

func (h *handler) acceptLoss(w http.ResponseWriter, _ *http.Request) {
	partitions, err := h.Stored.AcceptLoss()
	if err != nil {
		refuse(w, http.StatusConflict, "%v", err)
		return
	}
	respond(w, AcceptedLoss{h.Stored.Node, partitions})
}
