// Package reloadsocket lets a service manager reload a node and learn the result. It uses a Unix socket in the service's runtime directory,
// because the address and the credentials of the admin listener are in the file that may be invalid. A connection is the request.
package reloadsocket

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// DirectoryVariable is set by systemd for a unit with RuntimeDirectory.
const DirectoryVariable = "RUNTIME_DIRECTORY"

// timeout is below systemd's default for a reload.
const timeout = time.Minute

// Result is the outcome of a reload.
type Result struct {
	Changed     []string `json:"changed"`
	Restart     []string `json:"restart"`
	AppsIgnored bool     `json:"appsIgnored"` // the file's apps differ from the cluster's, and were not applied
	Error       string   `json:"error,omitempty"`
}

// path uses the first directory if the variable lists several.
func path(directories string, pid int) string {
	first, _, _ := strings.Cut(directories, string(os.PathListSeparator))
	return filepath.Join(first, fmt.Sprintf("reload-%d.sock", pid))
}

// Serve answers the requests for this process, one at a time, until stop is called.
func Serve(directories string, reload func() (changed, restart []string, err error), appsIgnored func() bool) (stop func(), err error) {
	name := path(directories, os.Getpid())
	_ = os.Remove(name) // a crashed process with the same ID may have left it
	listener, err := net.Listen("unix", name)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(name, 0o600); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // the process is out of descriptors
				time.Sleep(100 * time.Millisecond)
				continue
			}
			changed, restart, err := reload()
			result := Result{Changed: append([]string{}, changed...), Restart: append([]string{}, restart...), AppsIgnored: appsIgnored()}
			if err != nil {
				result.Error = err.Error()
			}
			conn.SetDeadline(time.Now().Add(time.Second))
			_ = json.NewEncoder(conn).Encode(result) // the log has the result too
			conn.Close()
		}
	})
	return func() {
		listener.Close()
		serving.Wait()
	}, nil
}

// Request reloads the node with a process ID. The error is os.ErrNotExist if that process has no socket.
func Request(directories string, pid int) (result Result, err error) {
	if directories == "" {
		return result, os.ErrNotExist
	}
	conn, err := net.DialTimeout("unix", path(directories, pid), timeout)
	if err != nil {
		return result, err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(timeout))
	if err := json.NewDecoder(conn).Decode(&result); err != nil {
		return result, fmt.Errorf("the node did not report the result of the reload; see its log: %w", err)
	}
	if result.Error != "" {
		return result, errors.New(result.Error)
	}
	return result, nil
}
