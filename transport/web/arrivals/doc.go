// Package arrivals paces new clients, so that many that come at once do not keep a node from its other work.
package arrivals
