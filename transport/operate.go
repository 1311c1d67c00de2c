package transport

import "innkeeper/transport/errcode"

// EndConnection ends the connection with that id, if this gateway has it. The client is told to come back at once, or stays
// away until its user connects again.
func (g *Gateway) EndConnection(id string, comeBack bool) (found bool) {
	g.sweeper.each(func(c *conn) {
		if c.id != id || ending(c.ended.Load()) != running {
			return
		}
		found = true
		if comeBack {
			c.dismiss(endRecalled, errcode.Errorf(errcode.Disconnected, "an operator ended the connection; reconnect"))
		} else {
			c.fail(endOperator, goingAway, errcode.Errorf(errcode.ConnectionFailed, "an operator ended the connection").WithStatus(403))
		}
	})
	return found
}
