package sim

import (
	"time"

	"innkeeper/cmd/internal/testkit/crew"
)

const (
	crewIP         = "10.6.0.1"
	crewPrefix     = "fast:" // these channels are vacated soonest
	crewFaultEvery = 12 * time.Second
)

// startCrew starts the worker group, if the options ask for one. It takes two workers to serve all channels.
func (s *Sim) startCrew(faultEvery time.Duration) {
	if s.Options.Workers > 0 {
		s.crew = crew.Start(s.ctx, crew.Config{
			HTTP: httpClient(s.Net.Host(crewIP), true), Key: Key, Prefix: crewPrefix, Nodes: s.Addresses, Seed: s.Seed,
			Workers: s.Options.Workers, Capacity: s.Options.Channels/8 + 1, Every: 3 * time.Second, FaultEvery: faultEvery,
			FinalRuns: s.Seed%7 != 0, // the other seeds have workers as they were before final runs
		})
	}
}

func (s *Sim) finishCrew() {
	if s.crew != nil {
		observed := s.crew.Finish()
		s.rec.record(func(h *History) { h.Crew = observed })
	}
}

// CheckCrew judges G13.
func CheckCrew(h *History) []Violation {
	if h.Crew == nil {
		return nil
	}
	return h.Crew.Check()
}
