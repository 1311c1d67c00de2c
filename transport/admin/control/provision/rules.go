package provision

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/events"
	"innkeeper/transport/dispatch/target"
)

// ruleOf reads a rule of the log.
func (s *Service) ruleOf(app *auth.App, r *auth.Rule) (Part, []control.Problem) {
	given, err := decodeMap(r.Config)
	if err != nil {
		return Part{}, []control.Problem{{Field: "config", Message: err.Error()}}
	}
	return s.c.Schema.Rule(app, given)
}

// showRule shows a rule of the log. One that cannot be served is shown as it was stored, with the reason.
func (s *Service) showRule(app *auth.App, r *auth.Rule) map[string]any {
	about := map[string]any{}
	if rule, problems := s.ruleOf(app, r); len(problems) == 0 {
		about = rule.Shown
	} else {
		if kept, err := decodeMap(r.Config); err == nil {
			about = kept
		}
		deleteSecrets(about["target"])
		about["problem"] = problems[0].Field + ": " + problems[0].Message
	}
	if target, url := targetURL(about); url != "" {
		stored, _ := decodeMap(r.Config) // about was made from it
		target["url"] = shownURL(stored)
	}
	about["enabled"] = !r.Disabled
	return shownPart(r.ID, about, inLog, r.CreatedMs, r.ModifiedMs)
}

// deleteSecrets removes the credentials from a stored target.
func deleteSecrets(section any) {
	settings, _ := section.(map[string]any)
	for key, value := range settings {
		if slices.Contains(target.SecretSettings, key) {
			delete(settings, key)
		} else if key != "headers" {
			deleteSecrets(value)
		}
	}
}

// signedWith returns the rules, disabled ones too, whose requests a key signs.
func signedWith(app *auth.App, key string) (rules []string) {
	for i := range app.Rules {
		var kept struct {
			Target struct {
				Key string `json:"signing_key"`
			}
		}
		if json.Unmarshal(app.Rules[i].Config, &kept) == nil && kept.Target.Key == key {
			rules = append(rules, app.Rules[i].ID)
		}
	}
	return rules
}

func showFileRule(r *Part) map[string]any {
	out := showFilePart(r)
	out["enabled"] = true
	return out
}

func fileRules(file *App) []Part {
	if file == nil {
		return nil
	}
	return file.Rules
}

func findRule(app *auth.App, id string) *auth.Rule {
	for i := range app.Rules {
		if app.Rules[i].ID == id {
			return &app.Rules[i]
		}
	}
	return nil
}

func (s *Service) listRules(r *control.Request) (any, error) {
	file, app, _, err := s.look(r.Path("app"))
	if err != nil {
		return nil, err
	}
	list := []map[string]any{}
	if file != nil {
		for _, one := range file.Rules {
			list = append(list, showFileRule(&one))
		}
	}
	for i := range app.Rules {
		list = append(list, s.showRule(&app, &app.Rules[i]))
	}
	if r.Query().Get("dialects") == "true" {
		list = append(list, s.dialectRules(&app)...)
	}
	return control.Page(r, list, partID)
}

func (s *Service) getRule(r *control.Request) (any, error) {
	file, app, _, err := s.look(r.Path("app"))
	if err != nil {
		return nil, err
	}
	id := r.Path("rule")
	if one := findPart(fileRules(file), id); one != nil {
		return showFileRule(one), nil
	}
	if one := findRule(&app, id); one != nil {
		return s.showRule(&app, one), nil
	}
	if one := s.dialectRule(&app, id); one != nil {
		return one, nil
	}
	return nil, control.NotFound("rule", id)
}

// readRule validates a rule and returns its record for the log.
func (s *Service) readRule(app *auth.App, in map[string]any) (auth.Rule, error) {
	enabled := true
	if given, ok := in["enabled"]; ok {
		if enabled, ok = given.(bool); !ok {
			return auth.Rule{}, control.Invalid(control.Problem{Field: "enabled", Message: fmt.Sprintf("is %v; it must be true or false", given)})
		}
		delete(in, "enabled")
	}
	rule, problems := s.c.Schema.Rule(app, settled(in))
	if len(problems) > 0 {
		return auth.Rule{}, control.Invalid(problems...)
	}
	record, err := json.Marshal(rule.Record)
	return auth.Rule{ID: rule.ID, Disabled: !enabled, Config: record}, err
}

func (s *Service) createRule(r *control.Request) (any, error) {
	in, err := r.Map()
	if err != nil {
		return nil, err
	}
	if in, err = nativeRule(in); err != nil {
		return nil, err
	}
	if err := restoreURL(in, nil); err != nil {
		return nil, err
	}
	if _, ok := in["id"]; !ok {
		in["id"] = randomText(6)
	}
	var out map[string]any
	_, err = s.change(r.Context(), r.Path("app"), func(file *App, app *auth.App) error {
		next, err := s.readRule(app, patch(nil, in))
		if err != nil {
			return err
		}
		if findPart(fileRules(file), next.ID) != nil || findRule(app, next.ID) != nil {
			return control.Conflict("rule %q already exists; update it, or choose another id", next.ID)
		}
		if len(app.Rules) >= rulesMax {
			return control.Conflict("the app has %d rules, which is the maximum; delete one", len(app.Rules))
		}
		next.CreatedMs, next.After = s.c.Clock.Now().UnixMilli(), s.c.Log.LastSeq()
		app.Rules = append(app.Rules, next)
		out = s.showRule(app, &next)
		return nil
	})
	return control.Created(out), err
}

func (s *Service) updateRule(r *control.Request) (any, error) {
	change, err := r.Map()
	if err != nil {
		return nil, err
	}
	replacesTarget := isAblyRule(change) && change["target"] != nil
	if change, err = nativeRule(change); err != nil {
		return nil, err
	}
	id := r.Path("rule")
	if given, ok := change["id"]; ok && given != id {
		return nil, control.Invalid(control.Problem{Field: "id", Message: "cannot be changed, because it identifies the rule's cursor; create another rule"})
	}
	var out map[string]any
	_, err = s.change(r.Context(), r.Path("app"), func(file *App, app *auth.App) error {
		if findPart(fileRules(file), id) != nil {
			return readOnly("rule", id)
		}
		one := findRule(app, id)
		if one == nil {
			return s.missingRule(app, id)
		}
		doc, err := decodeMap(one.Config) // need not be a rule that can be served: the change may be what mends it
		if err != nil {
			return err
		}
		if err := restoreURL(change, doc); err != nil {
			return err
		}
		doc["enabled"] = !one.Disabled
		if replacesTarget {
			delete(doc, "target")
		}
		next, err := s.readRule(app, patch(doc, change))
		if err != nil {
			return err
		}
		next.CreatedMs, next.ModifiedMs = one.CreatedMs, s.c.Clock.Now().UnixMilli()
		s.followOn(app.ID, one, &next)
		next.ResumedMs = resumedAt(one, &next)
		*one = next
		out = s.showRule(app, one)
		return nil
	})
	return out, err
}

// followOn sets where a changed rule continues in the events. A disabled rule loses its cursor; enabled again, it starts with
// new events, and its target is notified of the gap.
func (s *Service) followOn(app string, was, is *auth.Rule) {
	is.After, is.GapFrom = was.After, was.GapFrom
	switch off, on := !followsEvents(was), followsEvents(is); {
	case !off && !on:
		cursor, done, ok := s.c.Log.RuleProgress(app, is.ID)
		if !ok {
			done = was.After
		}
		if was.GapFrom == 0 || ok && cursor >= was.After { // if not, it was not even told of the gap before
			is.GapFrom = done + 1
		}
		row, _ := s.c.Log.Row(events.ParkedTable, app+"/"+is.ID)
		if parked := events.OldestParked(row.Value); parked != 0 { // these events are dropped with the cursor
			is.GapFrom = min(is.GapFrom, parked)
		}
	case off && on:
		is.After = s.c.Log.LastSeq()
		if is.GapFrom > is.After {
			is.GapFrom = 0
		}
	}
}

// resumedAt returns ResumedMs for a changed rule. It increases if the target of an occupancy rule may have counts that nothing would correct.
func resumedAt(was, is *auth.Rule) int64 {
	var before, after struct {
		Source   string
		Channels any
	}
	unreadable := json.Unmarshal(was.Config, &before) != nil
	if is.Disabled || json.Unmarshal(is.Config, &after) != nil || after.Source != dispatch.SourceChannelOccupancy {
		return was.ResumedMs
	}
	if was.Disabled || unreadable || !reflect.DeepEqual(before, after) {
		return max(is.ModifiedMs, was.ResumedMs+1)
	}
	return was.ResumedMs
}

// followsEvents reports whether a rule reads the event log, where it has a cursor.
func followsEvents(r *auth.Rule) bool {
	var kept struct {
		Source string `json:"source"`
	}
	return !r.Disabled && json.Unmarshal(r.Config, &kept) == nil && !dispatch.OnEveryNode(kept.Source)
}

func (s *Service) deleteRule(r *control.Request) (any, error) {
	id := r.Path("rule")
	_, err := s.change(r.Context(), r.Path("app"), func(file *App, app *auth.App) error {
		if findPart(fileRules(file), id) != nil {
			return readOnly("rule", id)
		}
		if findRule(app, id) == nil {
			return s.missingRule(app, id)
		}
		app.Rules = slices.DeleteFunc(app.Rules, func(one auth.Rule) bool { return one.ID == id })
		return nil
	})
	return control.NoContent, err
}
