package storage

import (
	"innkeeper/cluster/diskhealth"
	"innkeeper/cluster/stall"
)

// stalls is the impairment of a process that stalls repeatedly.
func (s *Storage) stalls() diskhealth.Impairment {
	stability, cause := s.env.CPU.Stability()
	if stability == stall.Stable {
		return diskhealth.Impairment{}
	}
	return diskhealth.Impairment{Problem: "stalls repeatedly because " + cause.String(), Handover: stability == stall.Unstable}
}
