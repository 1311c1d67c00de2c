package admin

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/raftstore/workers"
)

// WorkersEndpoint is the route of Workers.
var WorkersEndpoint = Endpoint{Path: "/workers", Is: "the worker groups of all apps; with the parameters app and group, one group in detail, and with channel, only that channel of it"}

// channelsShown is how many assigned and how many waiting channels the details of a group list.
const channelsShown = 100

// Workers shows worker groups from this node's copy of the partition log. It is also their prometheus.Collector.
type Workers struct {
	Groups  func() []workers.Group
	Details func(app, group, channel string, limit int) (workers.Details, error)
	Stale   func() string
	Leads   func() bool
}

// ServeHTTP serves GET /workers.
func (h Workers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var answer struct {
		Groups  []workers.Group  `json:"groups"`
		Details *workers.Details `json:"details,omitempty"`
		Stale   string           `json:"stale,omitempty"`
	}
	answer.Groups, answer.Stale = h.Groups(), h.Stale()
	if q := r.URL.Query(); q.Get("group") != "" {
		details, err := h.Details(q.Get("app"), q.Get("group"), q.Get("channel"), channelsShown)
		if err != nil {
			refuse(w, http.StatusNotFound, "app %.100q has no worker group %.140q", q.Get("app"), q.Get("group"))
			return
		}
		answer.Groups, answer.Details = []workers.Group{details.Group}, &details
	}
	respond(w, http.StatusOK, answer)
}

var (
	groupWorkers  = desc("worker_group_workers", "Workers in the group, including draining ones.", "app", "group")
	groupCapacity = desc("worker_group_capacity", "Total capacity of the group's workers that are not draining.", "app", "group")
	groupChannels = desc("worker_group_channels", "Channels of the group that are assigned or waiting, including final runs. Scale workers on this value.", "app", "group")
	groupWaiting  = desc("worker_group_waiting_channels", "Channels that wait for capacity, for the end of a backoff, or for their previous holder to stop.", "app", "group")
	groupFailures = desc("worker_group_failures_total", "Failed jobs and expired worker leases since the group was created.", "app", "group")
	groupSaves    = desc("worker_group_failed_saves_total", "Jobs that failed while they stopped, and final runs that failed or were dropped.", "app", "group")
	groupFinals   = desc("worker_group_final_runs", "Vacant channels whose final run is waiting or running.", "app", "group")
	groupFailing  = desc("worker_group_failing_workers", "Workers whose new jobs keep failing.", "app", "group")
)

// Describe implements prometheus.Collector.
func (h Workers) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{groupWorkers, groupCapacity, groupChannels, groupWaiting, groupFailures, groupSaves, groupFinals, groupFailing} {
		out <- d
	}
}

// Collect implements prometheus.Collector. Only the leader reports, so a node that is cut off cannot mislead an autoscaler.
func (h Workers) Collect(out chan<- prometheus.Metric) {
	if !h.Leads() {
		return
	}
	for _, g := range h.Groups() {
		for d, value := range map[*prometheus.Desc]int{
			groupWorkers: g.Workers, groupCapacity: g.Capacity, groupChannels: g.Total, groupWaiting: g.Waiting, groupFinals: g.FinalRuns, groupFailing: g.FailingWorkers,
		} {
			out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), g.App, g.ID)
		}
		out <- prometheus.MustNewConstMetric(groupFailures, prometheus.CounterValue, float64(g.Failed), g.App, g.ID)
		out <- prometheus.MustNewConstMetric(groupSaves, prometheus.CounterValue, float64(g.FailedSaves), g.App, g.ID)
	}
}
