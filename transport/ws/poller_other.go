//go:build !linux

package ws

// poller is not implemented on this system, so read loops block while their clients are idle.
type poller struct{}

func (*poller) add(*Socket) bool    { return false }
func (*poller) remove(*Socket) bool { return false }
func (*poller) forget(*Socket)      {}
func (*poller) close()              {}
