// Package workcmd implements innkeeper work, which runs a process for each assignment that package backend receives.
package workcmd
