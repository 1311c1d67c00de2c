package pull

import (
	"net/http"

	"innkeeper/transport/errcode"
)

const (
	// clusterHeader has the cluster prefix in successful responses. A stream has no other place for it.
	clusterHeader = "X-Innkeeper-Cluster"
	// prefixLength is the length of the cluster prefix, as in event IDs.
	prefixLength = 8
)

func prefixOf(clusterID string) string { return clusterID[:min(len(clusterID), prefixLength)] }

// cluster returns the cluster prefix. A restore or a recovery changes it, and the new cluster reuses seqs.
func (h *Handler) cluster() string { return prefixOf(h.source.ClusterID()) }

// checkCluster refuses a request whose position belongs to another cluster. Call it before waiting for that position.
func (h *Handler) checkCluster(r *http.Request) error {
	switch wanted, own := r.URL.Query().Get("cluster"), h.cluster(); {
	case wanted == "" || prefixOf(wanted) == own:
		return nil
	case own == "":
		return errcode.Errorf(errcode.Timeout, "this node has not joined a cluster yet; retry, or ask another node").WithStatus(http.StatusServiceUnavailable)
	default:
		return errcode.Errorf(errcode.StalePage,
			"parameter cluster is %.40q, but this is cluster %s, which may have been restored from a backup; read /occupied again without that parameter", wanted, own)
	}
}
