package rest

import (
	"encoding/json"
	"maps"
	"net/http"

	"innkeeper/channel/annotations"
	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/errcode"
)

// clientSummary serves GET /channels/{c}/messages/{serial}/client-summary: of the summary of a message's annotations what one
// client has a part in. The totals are those of all clients. It is how a client finds itself where the summary lists only some.
func (c messageAPI) clientSummary(serial string, name channelname.Name) *errcode.Error {
	part, err := c.partOfClient(serial, name)
	if err != nil {
		return err
	}
	return c.replyDocument(http.StatusOK, part)
}

// partOfClient is that part of a summary, by the type of the annotations.
func (c messageAPI) partOfClient(serial string, name channelname.Name) (map[string]any, *errcode.Error) {
	id, err := c.allowed(auth.Subscribe, name.Resource())
	if err != nil {
		return nil, err
	}
	client := c.query.Get("forClientId")
	if client == "" {
		client = id.ClientID
	}
	if client == "" || client == auth.Wildcard {
		return nil, errcode.Errorf(errcode.BadClientID, "forClientId must name one client because the credentials have no clientId, got %q", client)
	}
	message, err := c.lookup(name, frame.Lookup{What: frame.LookupMessage, Serial: serial}, auth.Subscribe)
	if err != nil {
		return nil, err
	}
	if len(message.Deliveries) == 0 {
		return nil, errcode.Refused(frame.NotFound)
	}
	var own []*frame.Delivery
	q := frame.Lookup{What: frame.LookupAnnotations, Serial: serial, Limit: limitMax}
	for more := true; more; {
		page, err := c.lookup(name, q, auth.Subscribe)
		if err != nil {
			return nil, err
		}
		for _, d := range page.Deliveries {
			if d.Messages[0].ClientID == client {
				own = append(own, d)
			}
		}
		q.After += len(page.Deliveries)
		more = page.More && len(page.Deliveries) > 0
	}
	var all []byte
	if e := message.Deliveries[0].Messages[0].Edit; e != nil {
		all = e.Summary
	}
	return partOf(all, annotations.Summarize(own)), nil
}

// counted is what the annotations of one type, or of one name of a type, come to.
type counted = map[string]any

// partOf is a summary without what is not in own, the summary of one client's annotations alone.
func partOf(all, own []byte) map[string]any {
	var whole, part map[string]counted
	json.Unmarshal(all, &whole) // both were made by this program; nil is empty
	json.Unmarshal(own, &part)
	out := map[string]any{}
	for typ, mine := range part {
		switch annotations.Method(typ) {
		case annotations.TotalV1: // counts nobody in particular
		case annotations.FlagV1:
			if whole[typ] != nil {
				out[typ] = only(whole[typ], mine)
			}
		default:
			names := map[string]any{}
			for name, m := range mine {
				mine, _ := m.(counted)
				if them, ok := whole[typ][name].(counted); ok {
					names[name] = only(them, mine)
				}
			}
			if len(names) > 0 {
				out[typ] = names
			}
		}
	}
	return out
}

// only is what many clients come to, with one of them listed.
func only(all, one counted) counted {
	out := maps.Clone(all)
	out["clientIds"], out["clipped"] = one["clientIds"], true
	return out
}
