// Command innkeeper runs and operates Innkeeper.
//
// This package has the command table, help, completion and the version. The other commands are in internal/serve, internal/cli and
// internal/workcmd. Tests that run a whole command line, or the program as a process, are in this package.
package main
