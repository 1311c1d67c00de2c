package workers

import (
	"strconv"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/errcode"
)

// maxFinish bounds the parameter finish_ms.
const maxFinish = 24 * time.Hour

// finishing is a worker's declaration that its jobs finish their messages after a channel is vacated. It is the zero value unless the
// cluster supports that.
type finishing struct {
	limitMs int64
	reads   bool // its handler has begun to read messages
}

// declaresFinishing reads the query, for the same reason as declaresReceipts, which must precede it.
func (c *call) declaresFinishing(joining bool) (finishing, error) {
	query := c.r.URL.Query()
	text := query.Get("finish_ms")
	if text == "" {
		return finishing{}, nil
	}
	limitMs, err := strconv.ParseInt(text, 10, 64)
	if err != nil || limitMs < 0 {
		return finishing{}, errcode.Errorf(errcode.BadParamValue, "parameter finish_ms is %.40q; it must be a whole number of milliseconds", text)
	}
	if limitMs == 0 || !c.receipts || !c.mayUseFeature(protocol.JobFollowUps, joining) {
		return finishing{}, nil
	}
	return finishing{limitMs: min(limitMs, maxFinish.Milliseconds()), reads: query.Get("reads") == "true"}, nil
}
