//go:build integration

package sim

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usage"
)

// The limits of G8.
const (
	// uncommittedUsage is how much usage a leader may not have committed when it is killed.
	uncommittedUsage = 7 * time.Second
	// recordingDelay is how long it takes to record a change and to commit its effect on the meter.
	recordingDelay = 2 * time.Second
	// failoverDelay is how long it takes until the next leader records changes.
	failoverDelay = 15 * time.Second
)

type billedApp struct {
	id, key     string // the key is "" while the app does not exist
	incarnation int
	account     meter.Account
}

func (a *billedApp) series() string { return meter.IncarnationSeries(a.id, a.incarnation) }

type billedAccount struct {
	meter.Account
	exists bool
	plan   string
}

type publishedBatch struct {
	app      string // its series
	account  meter.Account
	messages uint64
	at       time.Time
}

type appMove struct {
	app          string
	from, to     meter.Account
	began, ended time.Time
}

type planChange struct {
	account      meter.Account
	plan         string
	began, ended time.Time
}

// billingModel is what the operator and the customers have done.
type billingModel struct {
	apps     []*billedApp
	accounts []*billedAccount
	created  map[string]time.Time // by series
	batches  []publishedBatch
	moves    []appMove
	plans    []planChange
	finals   map[string]string // by query: the first report that was not in progress
	found    []string

	mu          sync.Mutex
	kills       []time.Time
	killedNodes []int // of kills
	timeline    []string
}

func (m *billingModel) note(format string, args ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.timeline = append(m.timeline, time.Now().UTC().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (m *billingModel) noteKill(node int) {
	m.note("the leader is killed")
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kills, m.killedNodes = append(m.kills, time.Now()), append(m.killedNodes, node)
}

// disturbed reports whether a failover may have delayed the recording of a change.
func (m *billingModel) disturbed(began, ended time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.kills, func(at time.Time) bool {
		return at.After(began.Add(-failoverDelay)) && at.Before(ended.Add(recordingDelay))
	})
}

// allCrashed reports whether all three nodes were killed before the usage of some time had to be committed.
func (m *billingModel) allCrashed(at time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	nodes := map[int]bool{}
	for i, kill := range m.kills {
		if kill.After(at) && kill.Before(at.Add(uncommittedUsage)) {
			nodes[m.killedNodes[i]] = true
		}
	}
	return len(nodes) == 3
}

func (m *billingModel) violate(format string, args ...any) {
	m.found = append(m.found, "G8: "+fmt.Sprintf(format, args...))
}

func (m *billingModel) report(t *testing.T) {
	t.Logf("%d kills, %d moves, %d batches", len(m.kills), len(m.moves), len(m.batches))
	if len(m.found) == 0 {
		return
	}
	t.Fail()
	for _, line := range slices.Concat(m.found, m.timeline, []string{fmt.Sprintf("%+v", m.batches)}) {
		fmt.Fprintln(t.Output(), line)
	}
}

// checkUnchanged compares a report with the first one of its period that was not in progress.
func (m *billingModel) checkUnchanged(query string, report usage.Report) {
	if report.InProgress { // a node that is behind may not know yet
		return
	}
	report.StoredBytesIncomplete = false
	for i := range report.Rows {
		row := &report.Rows[i]
		row.Deleted, row.StoredBytes, row.RetainedBytes = false, 0, 0 // they describe the present
	}
	text, _ := json.Marshal(report)
	if first, known := m.finals[query]; !known {
		m.finals[query] = string(text)
	} else if first != string(text) {
		m.violate("a final period has changed: %s was\n%s\nand is now\n%s", query, first, text)
	}
}

func accountOf(row *usage.Row) meter.Account {
	return meter.Account{ID: row.Account, Incarnation: row.AccountIncarnation}
}

func seriesOf(row *usage.Row) string {
	if row.App == "" {
		return accountOf(row).Series()
	}
	return meter.IncarnationSeries(row.App, row.Incarnation)
}

// checkReconciled compares a report with the same one split by account.
func (m *billingModel) checkReconciled(whole, split usage.Report) {
	type figures struct {
		messages, bytes uint64
		minutes         float64
	}
	sums := map[string]figures{}
	for _, row := range split.Rows {
		for _, series := range []string{seriesOf(&row), accountOf(&row).Series()} {
			if sum := sums[series]; row.App != "" {
				sums[series] = figures{sum.messages + row.Messages.Total, sum.bytes + row.Bytes.Total, sum.minutes + row.Channels.Minutes}
			}
		}
	}
	for _, row := range whole.Rows {
		sum := sums[seriesOf(&row)]
		if sum.messages != row.Messages.Total || sum.bytes != row.Bytes.Total || row.App == "" && math.Abs(sum.minutes-row.Channels.Minutes) > 0.005*float64(len(split.Rows)) {
			m.violate("%s does not reconcile: it has %+v, and its split rows add up to %+v", seriesOf(&row), row, sum)
		}
	}
	for _, row := range slices.Concat(whole.Rows, split.Rows) {
		var parts int64
		if e := row.Channels.Explanation; e != nil {
			for _, p := range e.Parts {
				parts += p.Channels
			}
		}
		if parts != row.Channels.Peak {
			m.violate("the parts of a peak add up to %d in %+v", parts, row)
		}
	}
}

// checkJanuary checks the labels of the month that has ended.
func (m *billingModel) checkJanuary(whole, split usage.Report) {
	m.checkReconciled(whole, split)
	for _, row := range whole.Rows {
		if m.created[seriesOf(&row)].After(monthEnd) {
			m.violate("January lists %s, which was created later", seriesOf(&row))
		}
		allowed := []string{""}
		for _, c := range m.plans {
			delay := recordingDelay
			if m.disturbed(c.began, c.ended) {
				delay += failoverDelay
			}
			switch {
			case c.account != accountOf(&row) || c.began.After(monthEnd):
			case c.ended.Add(delay).Before(monthEnd):
				allowed = []string{c.plan}
			default:
				allowed = append(allowed, c.plan)
			}
		}
		if row.App == "" && !slices.Contains(allowed, row.Plan) {
			m.violate("in January, %s has the plan %q instead of one of %q", seriesOf(&row), row.Plan, allowed)
		}
	}
}

// checkTotals checks that each message is billed once, to its app and to the account that owned the app. If a move coincides with a failover,
// either account may get the messages around it.
func (m *billingModel) checkTotals(whole, split usage.Report) {
	m.checkReconciled(whole, split)
	least, most, got := map[string]uint64{}, map[string]uint64{}, map[string]uint64{}
	var published, certain, billed uint64
	for _, b := range m.batches {
		owners := map[meter.Account]bool{b.account: true}
		for _, move := range m.moves {
			if move.app == b.app && m.disturbed(move.began, move.ended) && b.at.After(move.began.Add(-uncommittedUsage)) && b.at.Before(move.ended.Add(failoverDelay)) {
				owners[move.from], owners[move.to] = true, true
			}
		}
		kept := b.messages
		if m.allCrashed(b.at) {
			kept = 0
		}
		for owner := range owners {
			if most[owner.Series()] += b.messages; len(owners) == 1 {
				least[owner.Series()] += kept
			}
		}
		least[b.app], most[b.app], published = least[b.app]+kept, most[b.app]+b.messages, published+b.messages
		certain += kept
	}
	for _, row := range whole.Rows {
		if got[seriesOf(&row)] += row.Messages.Total; row.App == "" {
			billed += row.Messages.Total
		}
	}
	for series := range m.created {
		if got[series] < least[series] || got[series] > most[series] {
			m.violate("%s is billed for %d messages, want %d to %d", series, got[series], least[series], most[series])
		}
	}
	if billed < certain || billed > published || certain == 0 {
		m.violate("the accounts are billed for %d messages, and %d were published", billed, published)
	}
}
