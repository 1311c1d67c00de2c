package fsm

// CanWait reports whether the followers that are not needed for a quorum may get a command late. That is true only of channel transitions
// and of the progress of cursors. Every other command, such as one that revokes a key, must reach all nodes immediately.
func CanWait(cmd []byte) bool {
	if len(cmd) == 0 {
		return false
	}
	c := command(cmd[0])
	return c == cmdRecords || c == cmdMemberRecords || c == cmdDepartureRecords || c == cmdCursorSet
}
