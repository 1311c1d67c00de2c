package cli

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

type appsPurgeCmd struct {
	controlFlags
	confirmFlags
	removalFlags
	App string `arg:"" help:"App ID."`
}

func (appsPurgeCmd) Help() string {
	return `An app that disappears from the configuration keeps its data for 7 days. This command removes that data immediately. It also removes any data that remains of a deleted app.

Example:
  innkeeper apps purge shop --wait`
}

// Run begins the removal of an app's data.
func (c appsPurgeCmd) Run(env terminal.Env) error {
	if err := c.confirm(env, impactf("This permanently removes the messages, events and all other data of the former app %s.", terminal.Printable(c.App))); err != nil {
		return err
	}
	if _, err := c.steer(env, "POST", nil, "apps", c.App, "purge"); err != nil {
		return err
	}
	if !c.Wait {
		fmt.Fprintf(env.Stdout, "the data of app %s is being removed; innkeeper apps removals shows the progress\n", terminal.Printable(c.App))
		return nil
	}
	return deleted(env, "the data of app "+terminal.Printable(c.App), c.awaitRemoval(env, c.App))
}

type appsAssignCmd struct {
	controlFlags
	confirmFlags
	App     string `arg:"" help:"App ID."`
	Account string `arg:"" help:"Account ID."`
}

func (appsAssignCmd) Help() string {
	return `An app is not served if its ID has data that may belong to another app, for example after a restore. Use this command if the data does belong to it. Otherwise, use innkeeper apps purge.

Example:
  innkeeper apps assign shop acme`
}

// Run gives the data to the account.
func (c appsAssignCmd) Run(env terminal.Env) error {
	app, account := terminal.Printable(c.App), terminal.Printable(c.Account)
	if err := c.confirm(env, impactf("This lets account %s read the messages, events and all other data of the former app %s.", account, app)); err != nil {
		return err
	}
	if _, err := c.steer(env, "POST", map[string]string{"accountId": c.Account}, "apps", c.App, "assign"); err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "the data of app %s belongs to account %s\n", app, account)
	return nil
}

// removalFlags are the flags of the commands that begin a removal.
type removalFlags struct {
	Wait bool `help:"Wait until the app's data is removed, and show the progress."`
}

// removalPoll is the interval at which --wait asks for the progress.
const removalPoll = 500 * time.Millisecond

// removal is an item of the control API's list of removals.
type removal struct {
	App      string
	State    string
	Progress removalProgress
}

type removalProgress struct {
	Done, Total  int // steps
	Step, Detail string
}

func (p removalProgress) String() string {
	if p.Total == 0 {
		return "in progress"
	}
	return fmt.Sprintf("step %d of %d, %s: %s", p.Done+1, p.Total, p.Step, p.Detail)
}

// awaitRemoval returns when an app's data is no longer being removed. It fails if the removal was postponed.
func (f controlFlags) awaitRemoval(env terminal.Env, app string) error {
	ctx, cancel := env.UntilSignal()
	defer cancel()
	for reported := (removalProgress{}); ; {
		var list []removal
		body, err := f.request(env, "GET", url.Values{"search": {app}, "limit": {"1"}}, nil, "removals")
		if err == nil {
			err = json.Unmarshal(body, &list)
		}
		if err != nil {
			return fmt.Errorf("the removal continues, but its progress cannot be read: %w", err)
		}
		i := slices.IndexFunc(list, func(r removal) bool { return r.App == app })
		if i < 0 {
			return nil
		}
		if list[i].State != "removing" {
			return fmt.Errorf("app %s is deleted, but its data is kept; to remove it, run: innkeeper apps purge %[1]s", terminal.Printable(app))
		}
		if list[i].Progress != reported {
			reported = list[i].Progress
			fmt.Fprintf(env.Stderr, "innkeeper: %s\n", terminal.Printable(reported.String()))
		}
		if !sleep.For(ctx, removalPoll) {
			return fmt.Errorf("the removal of app %s continues; check it later with innkeeper apps removals", terminal.Printable(app))
		}
	}
}

type appsRemovalsCmd struct {
	controlFlags
	listFlags
	Account string `placeholder:"ID" help:"List only this account's former apps."`
	State   string `placeholder:"STATE" help:"List only the apps in this state."`
}

func (appsRemovalsCmd) Help() string {
	return `The state is "retained" for an app that has disappeared from the configuration or is withheld, and "removing" for one that was deleted or purged.
It is "deleted" if the removal is postponed, because a node did not support it.

Example:
  innkeeper apps removals`
}

// Run lists the former apps that still have data.
func (c appsRemovalsCmd) Run(env terminal.Env) error {
	return c.listTable(env, c.listFlags, []string{"account", c.Account, "state", c.State}, []column{
		{"APP", "app"}, {"ACCOUNT", "accountId"}, {"STATE", "state"}, {"KEPT UNTIL", "keptUntil"}, {"STEP", "progress.step"}, {"DETAIL", "progress.detail"},
	}, "removals")
}
