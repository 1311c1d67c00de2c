package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"innkeeper/actor/std/parallel"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin"
	"innkeeper/transport/dispatch"
)

// operator makes the checks that need the admin API. It is nil without --admin.
type operator struct {
	api     apiclient.Client
	cluster string // set by status
}

// clusterID must be called after the checks. It returns "" if the ID is unknown.
func (o *operator) clusterID() string {
	if o == nil {
		return ""
	}
	return o.cluster
}

func (c Cmd) openAdmin(env terminal.Env) (*operator, error) {
	if c.Admin == "" && (c.TestRules || c.Token != "" && env.Variable(apiclient.FlagVariables["token"]) == "") {
		return nil, terminal.UsageError(errors.New("--test-rules and --token need the admin address; add --admin HOST:PORT"))
	}
	if c.Admin == "" {
		return nil, nil
	}
	flags := apiclient.OperatorFlags{TrustFlags: c.TrustFlags, Admin: c.Admin, Token: c.Token}
	api, err := flags.Open(env)
	if err != nil {
		return nil, err
	}
	api.HTTP.CheckRedirect = noRedirects
	return &operator{api: api}, flags.CheckToken(env)
}

func (o *operator) checks(app string, testRules bool) []check {
	switch {
	case o == nil:
		return []check{named("cluster", func(context.Context) result {
			return report(skipped, "add --admin and an admin token to see the cluster's problems and the findings about its settings")
		})}
	case testRules:
		return []check{o.status, func(ctx context.Context) []result { return o.testRules(ctx, app) }}
	}
	return []check{o.status}
}

// adminFailure describes an error of package apiclient, whose further lines give advice for other commands.
func adminFailure(name string, err error) []result {
	problem, _, _ := strings.Cut(err.Error(), "\n")
	remedy := "check --admin, and the admin token in --token, INNKEEPER_ADMIN_TOKEN or INNKEEPER_ADMIN_TOKEN_FILE"
	if strings.Contains(problem, http.ErrSchemeMismatch.Error()) {
		remedy = "start --admin with http://, because --ca-file makes an address without a scheme use TLS"
	}
	return []result{report(failed, "%s", problem).remedy(remedy).of(name)}
}

var severities = map[admin.Severity]string{admin.Error: failed, admin.Warning: warning, admin.Info: info}

// status lists what innkeeper status reports.
func (o *operator) status(ctx context.Context) []result {
	api := o.api.At("cluster")
	api.RawQuery = "health=true"
	status, err := apiclient.Get[struct {
		ClusterID string `json:"cluster_id"`
		Health    admin.Health
	}](ctx, api, "")
	if err != nil {
		return adminFailure("cluster", err)
	}
	o.cluster = status.ClusterID
	health := status.Health
	results := []result{report(passed, "%s", health.Status).of("cluster")}
	if health.Status != admin.Healthy {
		results[0].Status = info // its problems follow, with their own severities
	}
	for _, p := range health.Problems {
		r := report(severities[p.Severity], "%s", p.Summary)
		if p.Detail != "" {
			r.Detail += ": " + p.Detail
		}
		results = append(results, r.remedy(p.Remedy).of("problem"))
	}
	for _, f := range health.Findings {
		results = append(results, report(severities[f.Severity], "%s", f).of("finding"))
	}
	if health.FindingsHidden {
		hidden := report(failed, "the node shows its findings only to a valid admin token")
		results = append(results, hidden.remedy("pass one with --token, or in INNKEEPER_ADMIN_TOKEN or INNKEEPER_ADMIN_TOKEN_FILE").of("finding"))
	}
	return results
}

type rule struct {
	ID      string
	Enabled *bool // true if omitted
}

func (o *operator) testRules(ctx context.Context, app string) []result {
	if app == "" {
		return []result{report(skipped, "the key's app is unknown").of("rule")}
	}
	var enabled []rule
	for query := (url.Values{}); ; {
		var page []rule
		body, next, err := o.api.ControlList(ctx, query, "apps", app, "rules")
		if err == nil {
			err = json.Unmarshal(body, &page)
		}
		if err != nil {
			return adminFailure("rule", err)
		}
		for _, r := range page {
			if r.Enabled == nil || *r.Enabled {
				enabled = append(enabled, r)
			}
		}
		if next == "" {
			break
		}
		query.Set("after", next)
	}
	if len(enabled) == 0 {
		return []result{report(skipped, "the app %s has no enabled rules", app).of("rule")}
	}
	results, _ := parallel.Map(enabled, func(r rule) (result, error) { return o.testRule(ctx, app, r.ID).about(r.ID).of("rule"), nil })
	return results
}

func (o *operator) testRule(ctx context.Context, app, id string) result {
	var attempt dispatch.Attempt
	body, err := o.api.Control(ctx, runTimeout, http.MethodPost, nil, nil, "apps", app, "rules", id, "test")
	if err == nil {
		err = json.Unmarshal(body, &attempt)
	}
	if err == nil && !attempt.Accepted {
		err = errors.New("the target did not accept the test event: " + attempt.Error)
	}
	if err != nil {
		return report(failed, "%v", err).remedy("for details, run: innkeeper rules test " + app + " " + id + " --admin " + o.api.Redacted())
	}
	if attempt.Warning != "" {
		return report(warning, "%s", attempt.Warning).remedy(dispatch.WebPageRemedy)
	}
	return report(passed, "the target accepted the test event in %.0f ms", attempt.LatencyMs)
}
