// Package serve implements the commands that run nodes: serve runs one, and dev runs a development cluster in one process.
//
// Each node runs on its own goroutine. The caller of supervise watches the nodes, their readiness and the signals. The first signal
// starts a graceful shutdown, and a second one ends the process immediately. notify.go reports these states to systemd.
package serve
