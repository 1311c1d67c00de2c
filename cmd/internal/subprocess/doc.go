// Package subprocess runs commands so that neither they nor their descendants outlive the program.
//
// A [Supervisor] acts as the init process of its commands: it adopts their orphans and reaps every child of the program. The program
// must therefore not wait for children of its own.
//
// A program that is killed cannot stop its children. A Supervisor therefore starts a second copy of the program as a watchdog, and
// tells it about each command through a pipe. The watchdog kills the commands when the pipe closes, or when a deadline passes.
// The Supervisor replaces a watchdog that has ended.
package subprocess
