package hub

import (
	"slices"
	"strconv"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/gateway/dialect"
)

// userConn belongs to one user.
type userConn struct {
	Connection
	user string
}

func (c userConn) Users() []string              { return []string{c.user} }
func (c userConn) HasUser(clientID string) bool { return clientID == c.user }

// The shard is blocked while a removal searches a channel.
func TestRemovalAllocatesNothingForOtherUsers(t *testing.T) {
	var all []*Attachment
	for i := range 1000 {
		c := &Client{}
		c.Init(nil, userConn{user: strconv.Itoa(i)}, nil)
		all = append(all, &Attachment{conn: c})
	}
	all[500].granted.Options = &dialect.AttachOptions{Enter: &frame.Member{ClientID: "7"}}
	if got := attachmentsOf(all, "7"); !slices.Equal(got, []*Attachment{all[7], all[500]}) {
		t.Errorf("found %d attachments, want that of the user's connection and that which enters as the user", len(got))
	}
	if got := attachmentsOf(all, ""); !slices.Equal(got, all) {
		t.Errorf("found %d of %d attachments without a user", len(got), len(all))
	}
	if allocations := testing.AllocsPerRun(1, func() { attachmentsOf(all, "7") }); allocations > 10 {
		t.Errorf("%.0f allocations for %d attachments", allocations, len(all))
	}
}
