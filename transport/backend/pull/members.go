package pull

import (
	"errors"
	"net/http"

	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// MemberSource is this node's copy of the member set. Its methods are called from many goroutines.
type MemberSource interface {
	// MemberEvents returns nil if the log records an app's members. Otherwise it returns an error for the client.
	MemberEvents(app string) error
	// MemberPage returns one page of members, and reports whether more follow. It returns ErrCompacted, possibly wrapped, if the log can
	// no longer reconstruct the set as of q.AsOf.
	MemberPage(q MemberQuery) (members []Member, more bool, err error)
}

// MemberQuery selects a page of members.
type MemberQuery struct {
	AsOf                    uint64
	App                     string
	Channel                 string // only this channel; empty for all
	Prefix                  string // only channels whose name has this prefix
	AfterChannel, AfterUser string // the last member of the previous page; empty for the first page
	Limit                   int
}

// Member is a user on a channel.
type Member struct {
	Channel string `json:"channel"`
	User    string `json:"user"`
	Seq     uint64 `json:"seq"` // of the member_added event
	SinceMs int64  `json:"since_ms"`
}

// membersAnswer is one page of GET /members.
type membersAnswer struct {
	AsOf     uint64   `json:"as_of"` // all pages of the listing reflect the events up to this seq
	Members  []Member `json:"members"`
	Next     string   `json:"next,omitempty"` // cursor of the next page; absent on the last
	Cluster  string   `json:"cluster"`
	Timeline string   `json:"timeline"`
}

func (h *Handler) listMembers(r *http.Request, app string) (any, error) {
	if h.members == nil {
		return nil, errcode.Errorf(errcode.NotFound, "this node does not serve member listings")
	}
	params := r.URL.Query()
	limit, err := number(params, "limit", 1, limitMost, limitDefault)
	if err != nil {
		return nil, err
	}
	q := MemberQuery{App: app, Channel: params.Get("channel"), Prefix: params.Get("prefix")}
	if len(q.Channel) > cursorNameMax {
		return nil, errcode.Errorf(errcode.BadParamValue, "parameter channel has %d bytes; no channel name is that long", len(q.Channel))
	}
	c, resumed, err := h.beginPage(r, listing(app, "members\x00"+q.Channel+"\x00"+q.Prefix))
	if err != nil {
		return nil, err
	}
	if err := h.members.MemberEvents(app); err != nil {
		return nil, err
	}
	if q.AsOf = c.asOf; resumed {
		// The hash field of a member cursor holds the length of the channel name.
		if c.at.Hash > uint64(len(c.at.Name)) {
			return nil, notACursor(params.Get("cursor"))
		}
		q.AfterChannel, q.AfterUser = c.at.Name[:c.at.Hash], c.at.Name[c.at.Hash:]
	}
	answer := membersAnswer{AsOf: c.asOf, Cluster: h.cluster(), Timeline: h.timeline(), Members: []Member{}}
	var size pageSize
	for {
		q.Limit = min(int(limit)-len(answer.Members), scanChunk)
		members, more, err := h.members.MemberPage(q)
		switch {
		case errors.Is(err, ErrCompacted):
			return nil, errcode.Errorf(errcode.StalePage,
				"this listing has expired because the events after seq %d are no longer retained; start again without a cursor", c.asOf)
		case err != nil:
			return nil, err
		}
		for i, m := range members {
			q.AfterChannel, q.AfterUser = m.Channel, m.User
			m.User, _ = frame.SplitLoggedUser(m.User)
			answer.Members = append(answer.Members, m)
			if size.add(m.Channel, m.User); size.full() && i < len(members)-1 {
				more = true
				break
			}
		}
		if err := size.charge(r.Context()); err != nil || !more {
			return answer, err
		}
		if size.full() || len(answer.Members) == int(limit) {
			c.at = Position{Hash: uint64(len(q.AfterChannel)), Name: q.AfterChannel + q.AfterUser}
			answer.Next = c.text()
			return answer, nil
		}
	}
}
