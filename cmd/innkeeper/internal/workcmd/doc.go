// Package workcmd implements innkeeper work, which runs a process for each assignment that package worker receives.
package workcmd
