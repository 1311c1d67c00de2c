// Package aged gives a cluster the usage of a year within seconds.
//
// Start the cluster once, stop it, and call Install or InstallInDirs; nodetest.Cluster.Age does that for in-process nodes. For a backup,
// start the cluster again and take one. Everything is written in the formats of release 0.6, so that release can open the result too.
// The generated usage replaces the running intervals, so age a cluster before it has usage that matters.
package aged

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"innkeeper/cmd/internal/testkit/customer"
	"innkeeper/raftstore"
	"innkeeper/raftstore/raftstoretest"
	"innkeeper/transport/billing/meter"
)

// Term is the Raft term of all generated rows. The cluster continues with the next one.
const Term = 120

// Customer is an account with one app. Neither has to exist; reports show them as deleted in that case.
type Customer struct {
	App, Account string
	// Every makes the customer quiet: it is active once per that time. With 0, it is active in every minute.
	Every time.Duration
}

// Busy returns n customers that are always active. Their app IDs have a format such as "app%d", and their accounts are those of package customer.
func Busy(format string, n int) []Customer {
	list := make([]Customer, n)
	for i := range list {
		c := customer.Named(fmt.Sprintf(format, i))
		list[i] = Customer{App: c.App, Account: c.Account}
	}
	return list
}

// Options describe a history. With the defaults, a busy customer has about 42,000 intervals.
type Options struct {
	Customers []Customer
	// Until is the end of the history. The default is now.
	Until time.Time
	// Age is its length. The default is a year.
	Age time.Duration
	// Minutes and Hours are how far these units reach back. The defaults are their default retentions. Shorter times save work, but
	// reports that need the omitted intervals are too low.
	Minutes, Hours time.Duration
	// NoBackfill keeps the cluster from issuing the statements of the past, which would disturb a measurement.
	NoBackfill bool
	// Frames compresses blocks as the current version does. Release 0.6 can read those too.
	Frames bool
}

// History is generated usage.
type History struct {
	// Rows belong into the partition log. They refer to the files.
	Rows []raftstore.Put
	// Files and FileBytes are the number and the size of the files.
	Files     int
	FileBytes int64
	// UnitBytes divides FileBytes by unit.
	UnitBytes [numUnits]int64
	// Months has the usage of each app by the start of the month in UTC, including the running month.
	Months map[string]map[int64]meter.Row
}

// Generate writes the files of a history into dir.
func Generate(o Options, dir string) (*History, error) {
	if o.Until.IsZero() {
		o.Until = time.Now()
	}
	o.Age = cmp.Or(o.Age, 365*24*time.Hour)
	o.Minutes = cmp.Or(o.Minutes, meter.DefaultRetention[meter.Minute])
	o.Hours = max(o.Minutes, cmp.Or(o.Hours, meter.DefaultRetention[meter.Hour]))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	return newGenerator(o, dir).run()
}

// Install adds a history to a stopped cluster, given the disks and the data directories of all its core nodes.
func Install(o Options, disks []raftstore.Disk, dataDirs []string) (*History, error) {
	first := filepath.Join(dataDirs[0], "usage")
	h, err := Generate(o, first)
	if err != nil {
		return nil, err
	}
	for _, dir := range dataDirs[1:] {
		if err := os.CopyFS(filepath.Join(dir, "usage"), os.DirFS(first)); err != nil {
			return nil, err
		}
	}
	return h, raftstoretest.AppendRows(disks, Term, h.Rows)
}

// InstallInDirs is Install for nodes that keep the partition log in their data directories, as real processes do.
func InstallInDirs(o Options, dataDirs ...string) (h *History, err error) {
	var disks []raftstore.Disk
	for _, dir := range dataDirs {
		disk, failure := raftstore.OpenDir(dir)
		if failure != nil {
			return nil, failure
		}
		defer func() { err = errors.Join(err, disk.Close()) }()
		disks = append(disks, disk)
	}
	return Install(o, disks, dataDirs)
}
