// Package terminal is what all commands share: the process environment, exit codes, input, output and text formatting.
//
// A command reaches its process only through [Env], so tests can run commands in memory. Results go to standard output, and logs and
// errors go to standard error.
package terminal
