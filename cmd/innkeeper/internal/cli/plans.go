package cli

import (
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/limits"
)

type PlansCmd struct {
	List   plansListCmd   `cmd:"" help:"List the plans and their limits."`
	Get    plansGetCmd    `cmd:"" help:"Show a plan."`
	Create plansCreateCmd `cmd:"" help:"Create a plan, such as: innkeeper plans create free connections.hard=200 monthlyMessages.hard=6000000"`
	Update plansUpdateCmd `cmd:"" help:"Change a plan, for all apps and accounts that refer to it."`
	Delete plansDeleteCmd `cmd:"" help:"Delete a plan that is not in use."`
}

// showPlans makes a request and draws one line for each limit of the plans in its answer.
func (f controlFlags) showPlans(env terminal.Env, method string, change any, path ...string) error {
	body, err := f.steer(env, method, change, append([]string{"plans"}, path...)...)
	if err != nil {
		return err
	}
	return f.drawPlans(env, body)
}

func (f controlFlags) drawPlans(env terminal.Env, body []byte) error {
	if f.JSON {
		_, err := env.Stdout.Write(body)
		return err
	}
	plans, err := decodeList[struct {
		ID          string
		Limits      map[string]limits.Limit
		UsedByCount int
	}](f, body)
	if err != nil {
		return err
	}
	out := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "PLAN\tUSED BY\tLIMIT\tSOFT\tHARD")
	for _, plan := range plans {
		if len(plan.Limits) == 0 {
			plan.Limits = map[string]limits.Limit{"-": {}}
		}
		for _, name := range slices.Sorted(maps.Keys(plan.Limits)) {
			fmt.Fprintf(out, "%s\t%d\t%s\t%s\n", plan.ID, plan.UsedByCount, name, thresholds(name, plan.Limits[name]))
		}
	}
	return out.Flush()
}

type plansListCmd struct {
	controlFlags
	listFlags
}

// Run lists the plans.
func (c plansListCmd) Run(env terminal.Env) error {
	return c.list(env, c.listFlags, nil, func(body []byte) error { return c.drawPlans(env, body) }, "plans")
}

type planArgs struct {
	controlFlags
	Plan string `arg:"" help:"Plan ID."`
}

type plansGetCmd struct{ planArgs }

// Run shows a plan.
func (c plansGetCmd) Run(env terminal.Env) error { return c.showPlans(env, "GET", nil, c.Plan) }

type plansCreateCmd struct {
	planArgs
	Set []string `arg:"" optional:"" name:"limit=number" help:"Limits, such as channels.hard=10000."`
}

func (plansCreateCmd) Help() string {
	return "Assign the plan with: innkeeper limits update app/ID plan=PLAN\n\nTo see the names of the limits, run: innkeeper limits update --help"
}

// Run creates a plan.
func (c plansCreateCmd) Run(env terminal.Env) error {
	change, err := limitValues(c.Set)
	if err != nil {
		return err
	}
	change["id"] = c.Plan
	return c.showPlans(env, "POST", change)
}

type plansUpdateCmd struct {
	planArgs
	Set []string `arg:"" name:"limit=number" help:"Limits, such as channels.hard=10000. An empty value removes a limit."`
}

// Run changes a plan.
func (c plansUpdateCmd) Run(env terminal.Env) error {
	change, err := limitValues(c.Set)
	if err != nil {
		return err
	}
	return c.showPlans(env, "PATCH", change, c.Plan)
}

type plansDeleteCmd struct {
	planArgs
	confirmFlags
}

// Run deletes a plan.
func (c plansDeleteCmd) Run(env terminal.Env) error {
	if err := c.confirm(env, impactf("This deletes plan %s, unless an app or account refers to it.", terminal.Printable(c.Plan))); err != nil {
		return err
	}
	_, err := c.steer(env, "DELETE", nil, "plans", c.Plan)
	return deleted(env, "plan "+c.Plan, err)
}
