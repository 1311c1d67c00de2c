package admin

import (
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
)

// AppSelection selects the apps and accounts whose series a scrape includes.
type AppSelection struct {
	All            bool
	Apps, Accounts map[string]bool // unless All is set
}

// AllApps is the selection of /metrics without parameters.
var AllApps = AppSelection{All: true}

// HasApp reports whether an app is selected.
func (s AppSelection) HasApp(app string) bool { return s.All || s.Apps[app] }

// AppIDs returns Apps in order.
func (s AppSelection) AppIDs() []string { return slices.Sorted(maps.Keys(s.Apps)) }

// PerApp returns a collector that has series for only the selected apps and accounts.
type PerApp func(AppSelection) prometheus.Collector

// collectorFunc is an unchecked collector, because its series depend on what exists at the time of a scrape.
type collectorFunc func(out chan<- prometheus.Metric)

func (collectorFunc) Describe(chan<- *prometheus.Desc) {}

func (f collectorFunc) Collect(out chan<- prometheus.Metric) { f(out) }

// Registry holds the collectors of a node. All must be registered before the first scrape.
type Registry struct {
	all    *prometheus.Registry
	common []prometheus.Collector
	perApp []PerApp
}

// NewRegistry returns an empty Registry.
func NewRegistry() *Registry { return &Registry{all: prometheus.NewRegistry()} }

// MustRegister adds collectors whose number of series does not depend on the number of healthy apps.
func (r *Registry) MustRegister(collectors ...prometheus.Collector) {
	r.all.MustRegister(collectors...)
	r.common = append(r.common, collectors...)
}

// MustRegisterPerApp adds collectors that have series for each app or account.
func (r *Registry) MustRegisterPerApp(collectors ...PerApp) {
	for _, c := range collectors {
		r.all.MustRegister(c(AllApps))
	}
	r.perApp = append(r.perApp, collectors...)
}

// All returns the gatherer for all apps.
func (r *Registry) All() prometheus.Gatherer { return r.all }

// Selected returns a gatherer for one scrape.
func (r *Registry) Selected(apps AppSelection) prometheus.Gatherer {
	scrape := prometheus.NewRegistry()
	scrape.MustRegister(r.common...)
	for _, c := range r.perApp {
		scrape.MustRegister(c(apps))
	}
	return scrape
}
