package events

import (
	"encoding/json"
	"fmt"
	"testing"

	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/dispatchtest"
)

func TestScripts(t *testing.T) {
	dispatchtest.RunScripts(t, func(t *testing.T, env dispatchtest.Env) dispatchtest.Engine {
		s := &scripted{t: t, log: newFakeLog()}
		s.log.dated = true
		s.config = Config{Log: s.log, Parked: &parkedLog{Log: tablestest.New()}, Client: env.Client, Logger: env.Logger, Report: env.Report, Rand: env.Rand}
		s.elect()
		return s
	})
}

// scripted implements dispatchtest.Engine.
type scripted struct {
	t      *testing.T
	log    *fakeLog
	config Config
	leader *Dispatcher
}

func (s *scripted) elect() {
	s.leader = build(s.t, s.config)
	s.leader.Lead(true)
}

func (s *scripted) SetRule(r dispatch.Rule) {
	s.config.Rules = []dispatch.Rule{r}
	if err := s.leader.Replace("demo", []dispatch.Rule{r}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scripted) TakeOver() {
	s.leader.Close()
	s.elect()
}

func (s *scripted) Retry() {
	if err := s.leader.Retry(s.t.Context(), "demo", "r", nil); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scripted) Emit(channel string)         { s.log.occupy(channel) }
func (s *scripted) Status() dispatch.RuleStatus { return s.leader.Status().Rules[0] }
func (s *scripted) Cursor() string              { return fmt.Sprint(s.log.cursor("demo/r")) }
func (s *scripted) Close()                      { s.leader.Close() }

func (s *scripted) Events(body []byte) (list []string) {
	var batch struct{ Events []received }
	if err := json.Unmarshal(body, &batch); err != nil {
		s.t.Error(err)
	}
	for _, e := range batch.Events {
		list = append(list, fmt.Sprint(e.Channel, ":", e.Seq))
	}
	return list
}
