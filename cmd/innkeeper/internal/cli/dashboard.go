package cli

import (
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/control"
)

// DashboardCmd is innkeeper dashboard.
type DashboardCmd struct {
	apiclient.OperatorFlags
	Print bool `help:"Only print the link."`
}

func (DashboardCmd) Help() string {
	return `Prints a link that signs a browser in with the command's token. The link works once, for 5 minutes, and only on the node that issued it. In a terminal on a desktop, the command also opens it, unless it runs as root.

If your browser reaches the node through a tunnel or a mapped port, replace the host and port in the link.

Examples:
  innkeeper dashboard
  innkeeper dashboard --context production --print`
}

// Run prints the link, and opens it where that is possible.
func (c DashboardCmd) Run(env terminal.Env) error {
	if err := c.CheckToken(env); err != nil {
		return err
	}
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	body, err := base.At(control.TicketsPath).Call(ctx, http.MethodPost)
	if err != nil {
		return err
	}
	var issued struct{ Ticket string }
	if err := json.Unmarshal(body, &issued); err != nil {
		return apiclient.UnexpectedResponse(base.Redacted(), "admin", err)
	}
	link := base.JoinPath("dashboard/")
	if issued.Ticket != "" {
		link = link.JoinPath("sign-in.html")
		link.Fragment = "ticket=" + issued.Ticket
	}
	fmt.Fprintln(env.Stdout, link)
	if opener := browserOpener(env); opener != "" && !c.Print && terminal.IsTerminal(env.Stdout) {
		if err := openPrivately(opener, link.String()); err != nil {
			fmt.Fprintf(env.Stderr, "innkeeper: cannot start a browser: %v; open the link yourself\n", err)
		}
	}
	return nil
}

// browserOpener returns the program that opens a file on this desktop, or "" if no browser should be started.
func browserOpener(env terminal.Env) string {
	switch {
	case os.Geteuid() == 0:
		return ""
	case runtime.GOOS == "darwin":
		return "open"
	case runtime.GOOS == "windows":
		return "explorer"
	case env.Variable("DISPLAY") != "", env.Variable("WAYLAND_DISPLAY") != "":
		return "xdg-open"
	}
	return ""
}

// openPrivately passes the link in a page that redirects to it, because other users can read the arguments of a process.
func openPrivately(opener, link string) error {
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	page := filepath.Join(cache, "innkeeper", "dashboard.html")
	if err := os.MkdirAll(filepath.Dir(page), 0o700); err != nil {
		return err
	}
	text := `<!doctype html><meta http-equiv="refresh" content="0; url=` + html.EscapeString(link) + `">`
	if err := os.WriteFile(page, []byte(text), 0o600); err != nil {
		return err
	}
	return exec.Command(opener, page).Start()
}
