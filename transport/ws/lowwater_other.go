//go:build !linux

package ws

// SetLowWater is not supported on this system.
func (*Socket) SetLowWater(int) bool { return false }
