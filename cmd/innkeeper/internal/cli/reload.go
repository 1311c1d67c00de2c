package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/reloadsocket"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// ReloadCmd is innkeeper reload.
type ReloadCmd struct {
	controlFlags
	PID int `name:"pid" placeholder:"PID" help:"Reach the node with this process ID through its socket in $RUNTIME_DIRECTORY, without a token. The systemd unit uses this. If there is no socket, send SIGHUP."`
}

func (ReloadCmd) Help() string {
	return `Reloads one node, as SIGHUP does, and lists what has changed and what needs a restart. If the node refuses its configuration, it keeps the previous one, and the command prints the reason and exits with code 1.

Example:
  innkeeper reload --admin 10.0.0.2:8180`
}

// Run reloads the node.
func (c ReloadCmd) Run(env terminal.Env) error {
	result, err := c.reload(env)
	switch {
	case c.PID > 0 && errors.Is(err, os.ErrNotExist): // the node has no socket
		return c.signal(env)
	case err != nil:
		return err
	case c.JSON:
		return terminal.WriteJSON(env.Stdout, result)
	}
	fmt.Fprintf(env.Stdout, "Reloaded. Changed: %s\n", terminal.Printable(cmp.Or(strings.Join(result.Changed, ", "), "nothing")))
	if result.AppsIgnored {
		fmt.Fprintln(env.Stdout, "Not applied: the apps in the node's file, because the cluster's apps were changed elsewhere. Update the file, or run: innkeeper config apply FILE")
	}
	if len(result.Restart) > 0 {
		fmt.Fprintf(env.Stdout, "Restart the node to apply: %s\n", terminal.Printable(strings.Join(result.Restart, ", ")))
	}
	return nil
}

func (c ReloadCmd) reload(env terminal.Env) (result reloadsocket.Result, err error) {
	if c.PID < 0 {
		return result, fmt.Errorf("--pid is %d; it must be the process ID of a node", c.PID)
	}
	if c.PID > 0 {
		return reloadsocket.Request(env.Variable(reloadsocket.DirectoryVariable), c.PID)
	}
	body, err := c.steer(env, http.MethodPost, nil, "configuration", "reload")
	if err != nil {
		return result, err
	}
	if err := json.Unmarshal(body, &result); err != nil {
		return result, apiclient.UnexpectedResponse(c.Admin, "admin", err)
	}
	return result, nil
}

func (c ReloadCmd) signal(env terminal.Env) error {
	process, err := os.FindProcess(c.PID)
	if err == nil {
		err = process.Signal(syscall.SIGHUP)
	}
	if err != nil {
		return fmt.Errorf("cannot send SIGHUP to process %d: %w", c.PID, err)
	}
	fmt.Fprintf(env.Stderr, "note: process %d has no reload socket, so it was sent SIGHUP; see its log for the result\n", c.PID)
	return nil
}
