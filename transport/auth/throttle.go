package auth

import (
	"strconv"
	"time"

	"innkeeper/transport/errcode"
)

// Attempt is a secret or a signature that a client has presented, with the result of checking it.
type Attempt struct {
	Remote string // the client's address, as in http.Request.RemoteAddr
	Name   string // the credential that it tries; each has its own allowance
	Given  string
	Signed bool // Given is a signature, which differs between the valid attempts of one client
	Valid  bool
	Secret string // the configured secret that a valid attempt has matched
}

// Throttle limits how many wrong credentials an address may try.
type Throttle interface {
	// Wait counts an attempt. If the result is not 0, the attempt must be refused whether or not it is valid. A valid attempt
	// whose secret is not Guessable never waits, so that others at its address cannot lock it out.
	Wait(Attempt) time.Duration
}

// Throttled is the refusal of an attempt from an address that has tried too many wrong credentials.
type Throttled struct {
	Err        *errcode.Error
	RetryAfter string // the value of that header
}

// SetThrottle sets the limit that Judge applies. Without one, no attempt is throttled.
func (k *Keys) SetThrottle(t Throttle) { k.throttle.Store(&t) }

// Judge applies the limit on wrong credentials to a dialect's own secrets and signatures. Unless it returns nil, the caller must refuse the
// request without revealing whether the attempt was valid.
func (k *Keys) Judge(a Attempt) *Throttled {
	t := k.throttle.Load()
	if t == nil {
		return nil
	}
	wait := (*t).Wait(a)
	if wait <= 0 {
		return nil
	}
	return &Throttled{
		Err:        errcode.Errorf(errcode.RateSystem, "this address has tried too many wrong secrets or signatures; try again later"),
		RetryAfter: strconv.Itoa(int((wait + time.Second - 1) / time.Second)),
	}
}
