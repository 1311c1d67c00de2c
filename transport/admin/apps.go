package admin

import (
	"iter"

	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/transport/billing/meter"
)

// The cluster's figures by app, as this node has heard them.
var (
	appChannels    = prometheus.NewDesc("innkeeper_app_channels_open", "Open channels of the app across the cluster, sampled every second.", []string{"app"}, nil)
	appConnections = prometheus.NewDesc("innkeeper_app_connections", "Client connections of the app across the cluster, sampled every second.", []string{"app"}, nil)
)

var (
	appInfo    = desc("app_info", "1 for each app, with its account as a label.", "app", "account")
	ownAccount = desc("own_account", "1 for each account that belongs to the operator and not to a customer.", "account")
)

// AccountCollector exports who owns apps and accounts, so that queries can join that to their other series.
type AccountCollector struct {
	Apps iter.Seq2[string, string] // with their accounts
	Own  func() []string           // the operator's accounts
}

// Describe implements prometheus.Collector. The apps are not known in advance.
func (AccountCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (accounts AccountCollector) Collect(out chan<- prometheus.Metric) {
	for _, account := range accounts.Own() {
		gauge(out, ownAccount, 1, account)
	}
	for app, account := range accounts.Apps {
		gauge(out, appInfo, 1, app, account)
	}
}

// UsageFilesMissing exports how many files with past usage a node lacks.
func UsageFilesMissing(count func() int64) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "innkeeper_usage_files_missing", Help: "Files with past usage statistics that this node has yet to fetch from other nodes.",
	}, func() float64 { return float64(count()) })
}

// AppCollector exports what each app has open in the cluster, read at each scrape.
func AppCollector(read func() (apps map[string]meter.Now, whole bool)) prometheus.Collector {
	return collectorFunc(func(out chan<- prometheus.Metric) {
		apps, _ := read()
		for app, v := range apps {
			out <- prometheus.MustNewConstMetric(appChannels, prometheus.GaugeValue, float64(v.Channels), app)
			out <- prometheus.MustNewConstMetric(appConnections, prometheus.GaugeValue, float64(v.Connections), app)
		}
	})
}
