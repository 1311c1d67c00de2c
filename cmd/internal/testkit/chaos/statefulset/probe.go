package statefulset

import "time"

// Probe counts the results of a readiness or liveness probe. The thresholds are the defaults of Kubernetes.
type Probe struct {
	OK     bool // the state; set it to where the probe begins: true for liveness, false for readiness
	failed int  // in a row
}

// failureThreshold is how many failures in a row change the state. One success is enough.
const failureThreshold = 3

// Report takes one result and returns the state.
func (p *Probe) Report(ok bool) bool {
	if ok {
		p.OK, p.failed = true, 0
	} else if p.failed++; p.failed >= failureThreshold {
		p.OK = false
	}
	return p.OK
}

// RestartDelay is how long the kubelet waits before it starts a container again that ended for the nth time (CrashLoopBackOff).
func RestartDelay(n int) time.Duration {
	if n <= 1 {
		return 0
	}
	return min(10*time.Second<<min(n-2, 5), 5*time.Minute)
}
