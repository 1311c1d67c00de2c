package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

type configShowCmd struct {
	controlFlags
	All bool   `help:"Also show the settings that have their default value."`
	App string `arg:"" optional:"" help:"Show only this app."`
}

func (configShowCmd) Help() string {
	return `Shows the settings of one node and the apps that it serves, without secrets. Each object is marked with its origin: a configuration file or the control API. Revoked keys and disabled rules are omitted. For limits that were set at run time, use innkeeper limits list.

Examples:
  innkeeper config show
  innkeeper config show shop`
}

// effectiveConfig is the response of a node.
type effectiveConfig struct {
	Settings []string `json:"settings,omitempty"`
	Apps     []struct {
		ID       string `json:"id"`
		Disabled bool   `json:"disabled,omitempty"`
		Objects  []struct {
			Text   string `json:"text"`
			KeptIn string `json:"keptIn"`
		} `json:"objects"`
	} `json:"apps"`
}

// Run prints the configuration in effect.
func (c configShowCmd) Run(env terminal.Env) error {
	shown, err := c.fetch(env)
	if err != nil {
		return err
	}
	if c.JSON {
		return terminal.WriteJSON(env.Stdout, shown)
	}
	for _, line := range shown.Settings {
		if c.All || !strings.HasSuffix(line, "  (default)") {
			fmt.Fprintln(env.Stdout, line) // Stdout escapes control characters
		}
	}
	origins := map[string]string{"configuration": "file", "log": "API"}
	for _, app := range shown.Apps {
		for i, object := range app.Objects {
			text := terminal.Printable(object.Text)
			if i > 0 {
				text = "  " + text
			} else if app.Disabled {
				text += "  disabled"
			}
			fmt.Fprintf(env.Stdout, "%s  [%s]\n", text, origins[object.KeptIn])
		}
	}
	return nil
}

func (c configShowCmd) fetch(env terminal.Env) (all effectiveConfig, err error) {
	if c.App != "" {
		all, err = c.page(env, url.Values{"search": {c.App}, "limit": {"1"}})
		if err == nil && (len(all.Apps) == 0 || all.Apps[0].ID != c.App) {
			err = fmt.Errorf("the node serves no app %q; see innkeeper apps list and innkeeper status", c.App)
		}
		return effectiveConfig{Apps: all.Apps}, err
	}
	const limit = 100
	query := url.Values{"limit": {strconv.Itoa(limit)}}
	all, err = c.page(env, query)
	for page := all; err == nil && len(page.Apps) == limit; {
		query.Set("after", page.Apps[limit-1].ID)
		page, err = c.page(env, query)
		all.Apps = append(all.Apps, page.Apps...)
	}
	return all, err
}

func (c configShowCmd) page(env terminal.Env, query url.Values) (page effectiveConfig, err error) {
	body, err := c.request(env, http.MethodGet, query, nil, "configuration", "effective")
	if err != nil {
		return page, err
	}
	if err := json.Unmarshal(body, &page); err != nil {
		return page, apiclient.UnexpectedResponse(c.Admin, "admin", err)
	}
	return page, nil
}
