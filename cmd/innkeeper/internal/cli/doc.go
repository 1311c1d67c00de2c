// Package cli implements the commands that use or operate a cluster, and those that work on its configuration files and data directories.
//
// Each command is a struct whose tags define its flags. Requests go through package apiclient.
package cli
