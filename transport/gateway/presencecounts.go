package gateway

import (
	"context"

	"innkeeper/channel/frame"
)

// PresenceCounts returns the numbers of members and users of a channel. The owner counts them, so the cost does not depend on the size
// of the channel.
func (c *Channels) PresenceCounts(ctx context.Context, app, name string) (frame.PresenceCounts, error) {
	page, err := c.Presence(ctx, app, name, frame.PresenceQuery{Count: true, Limit: 1})
	if err != nil || page.Counts == nil { // a channel without a presence set answers with an empty page
		return frame.PresenceCounts{}, err
	}
	return *page.Counts, nil
}
