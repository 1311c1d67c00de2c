package sim

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"innkeeper/cmd/node/config"
)

// The IDs of the rules of Options.ChannelRules.
const (
	messageRule   = "message"
	presenceRule  = "presence"
	occupancyRule = "occupancy"
)

// channelRuleIDs lists the rules that the owners of channels deliver. An occupancy rule adds opened and closed events to the log, and the
// checkers can account for their seqs only if no event expires.
func (o Options) channelRuleIDs() []string {
	switch {
	case !o.ChannelRules:
		return nil
	case o.EventsMax > 0:
		return []string{messageRule, presenceRule}
	}
	return []string{messageRule, presenceRule, occupancyRule}
}

func (o Options) channelRules() (rules []config.Rule) {
	for _, id := range o.channelRuleIDs() {
		rules = append(rules, config.Rule{
			ID: id, Source: "channel." + id, Channels: "^(room|fast|conn|presence):",
			Target: config.Target{URL: hookURL + id, Format: "innkeeper", Timeout: new(config.DefaultTargetTimeout)},
		})
	}
	return rules
}

// Posting identifies a message or a presence change. A channel's history and its rules spell it in the same way.
type Posting struct {
	ID        string
	Serial    string
	Action    int
	Timestamp int64
}

// ChannelEvent is an event that the target of a message, presence or occupancy rule has accepted.
type ChannelEvent struct {
	Rule, Channel     string
	TimeMs            int64 `json:"time_ms"`
	Message, Presence *Posting
	Occupancy         map[string]int
}

// Retained is the history of a channel at the end of a run, oldest first.
type Retained struct {
	Rule, Channel string
	Postings      []Posting
}

// recordChannelEvents adds the events of an accepted request to the history.
func (r *Receiver) recordChannelEvents(rule string, body []byte) error {
	var batch struct{ Events []ChannelEvent }
	if err := json.Unmarshal(body, &batch); err != nil {
		return err
	}
	for i := range batch.Events {
		batch.Events[i].Rule = rule
	}
	r.rec.record(func(h *History) { h.ChannelEvents = append(h.ChannelEvents, batch.Events...) })
	return nil
}

// finishChannelRules records what the channels still retain, and waits until the rules have delivered it or the longest backoff has passed.
func (s *Sim) finishChannelRules() {
	if !s.Options.ChannelRules {
		return
	}
	h, paths := s.rec.History(), map[string]Retained{}
	for _, m := range h.Messages {
		paths["/channels/"+url.PathEscape(m.Channel)+"/messages"] = Retained{Rule: messageRule, Channel: m.Channel}
	}
	for _, channel := range s.presenceChannels() {
		paths["/channels/"+url.PathEscape(channel)+"/presence/history"] = Retained{Rule: presenceRule, Channel: channel}
	}
	for _, path := range sorted(paths) {
		retained := paths[path]
		if _, err := s.Reader.get(s.ctx, 0, path+"?direction=forwards&limit=1000", &retained.Postings); err != nil {
			s.fail("cannot read %s: %v", path, err)
		}
		s.rec.record(func(h *History) { h.Retained = append(h.Retained, retained) })
	}
	s.rec.record(func(h *History) { h.ChannelRules = s.Options.channelRuleIDs() })
	await(drainWait, time.Second, func() bool { return len(CheckChannelRules(s.rec.History())) == 0 })
}

// presenceChannels lists the channels on which the multi-protocol workload enters presence.
func (s *Sim) presenceChannels() []string {
	if s.dialects == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.dialects.Channels()), func(name string) bool { return !strings.HasPrefix(name, "presence:") })
}

// recordLifecycleEvents notes the seqs of the opened and closed events that an occupancy rule has caused. The checkers do not read them.
func (s *Sim) recordLifecycleEvents() {
	if !slices.Contains(s.Options.channelRuleIDs(), occupancyRule) {
		return
	}
	for after := uint64(0); ; {
		var page struct{ Events []Event }
		if _, err := s.Reader.get(s.ctx, 0, fmt.Sprintf("/events?types=opened,closed&limit=1000&after=%d", after), &page); err != nil {
			s.fail("cannot read the lifecycle events: %v", err)
		}
		if len(page.Events) == 0 {
			return
		}
		s.rec.record(func(h *History) {
			for _, e := range page.Events {
				h.OtherApps[e.Seq], after = true, e.Seq
			}
		})
	}
}
