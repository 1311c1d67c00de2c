package messages

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"innkeeper/channel"
	"innkeeper/channel/host"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/dispatchtest"
)

func TestScripts(t *testing.T) {
	dispatchtest.RunScripts(t, func(t *testing.T, env dispatchtest.Env) dispatchtest.Engine {
		s := &scripted{w: newTapWorld(t)}
		s.w.page = 100
		s.config = Config{Source: s.w, Client: env.Client, Logger: env.Logger, Report: env.Report, Rand: env.Rand}
		s.restart()
		return s
	})
}

// scripted implements dispatchtest.Engine.
type scripted struct {
	w       *tapWorld
	config  Config
	rule    dispatch.Rule
	emitted int32
}

func (s *scripted) restart() {
	s.w.taps.Close()
	s.w.taps = New(s.config)
}

func (s *scripted) SetRule(r dispatch.Rule) {
	r.Source = cmp.Or(r.Source, dispatch.SourceChannelMessage)
	s.rule = r
	if err := s.w.taps.Replace("demo", []dispatch.Rule{r}); err != nil {
		s.w.t.Fatal(err)
	}
}

func (s *scripted) Emit(name string) {
	s.emitted++
	if s.rule.Source == dispatch.SourceChannelOccupancy {
		s.w.count(name, s.emitted)
	} else {
		s.w.publish(name, fmt.Sprint(s.emitted))
	}
}

// TakeOver reports each channel with undelivered messages to a new engine, as the host of a new owner does.
func (s *scripted) TakeOver() {
	s.restart()
	s.SetRule(s.rule)
	w := s.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.epoch++
	for _, name := range slices.Sorted(maps.Keys(w.kept)) {
		w.taps.Changed(host.Change{Epoch: w.epoch, App: "demo", Name: name, Delivered: w.told[name], What: channel.SourceHistory, MayBeInFlight: true})
	}
}

func (s *scripted) Cursor() string {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if s.rule.Source == dispatch.SourceChannelOccupancy {
		return fmt.Sprint(s.w.heard)
	}
	return strings.ReplaceAll(fmt.Sprint(s.w.told), "01726585978590-", "")
}

var scriptedEvent = regexp.MustCompile(`"channel":"(\w+)".*?(?:"data":"|"connections":)(\d+)`)

func (s *scripted) Events(body []byte) (list []string) {
	for _, m := range scriptedEvent.FindAllSubmatch(body, -1) {
		list = append(list, fmt.Sprintf("%s:%s", m[1], m[2]))
	}
	return list
}

func (s *scripted) Retry()                      { s.w.taps.Retry("demo", "r") }
func (s *scripted) Status() dispatch.RuleStatus { return s.w.taps.Status()[0] }
func (s *scripted) Close()                      { s.w.taps.Close() }
