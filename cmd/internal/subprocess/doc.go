// Package subprocess runs commands in process groups that cannot outlive the program.
//
// A program that is killed cannot stop its children. A [Supervisor] therefore starts a second copy of the program as a watchdog, and
// tells it about each group through a pipe. The watchdog kills the groups when the pipe closes, or when a deadline passes.
package subprocess
