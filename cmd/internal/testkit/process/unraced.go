//go:build !race

package process

// Raced says that the race detector is on, which takes several times the CPU and the memory.
const Raced = false
