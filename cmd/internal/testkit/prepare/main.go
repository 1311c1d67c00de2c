// Command prepare makes packages aged and mutant available to scenarios that are not written in Go.
//
//	prepare age APP ACCOUNT DATA_DIR...   gives a stopped cluster a year of usage before this month, and prints each month's published messages
//	prepare plant DIR BUG...              prints the path of a build overlay with the named bugs; run it in the module's root
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/cmd/internal/testkit/mutant"
	"innkeeper/transport/billing/meter"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	switch {
	case len(args) > 3 && args[0] == "age":
		return age(aged.Customer{App: args[1], Account: args[2]}, args[3:])
	case len(args) > 2 && args[0] == "plant":
		return plant(args[1], args[2:])
	}
	return errors.New("usage: prepare age APP ACCOUNT DATA_DIR..., or prepare plant DIR BUG [BUG]")
}

func age(customer aged.Customer, dataDirs []string) error {
	untilMs := meter.Month.Start(time.Now().UnixMilli())
	history, err := aged.InstallInDirs(aged.Options{Customers: []aged.Customer{customer}, Until: time.UnixMilli(untilMs)}, dataDirs...)
	if err != nil {
		return err
	}
	published := map[string]uint64{}
	for startMs, row := range history.Months[customer.App] {
		if startMs < untilMs {
			published[time.UnixMilli(startMs).UTC().Format("2006-01")] = row.Counters[meter.InboundRealtime]
		}
	}
	return json.NewEncoder(os.Stdout).Encode(published)
}

func plant(dir string, names []string) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	catalog, err := mutant.ReadCatalog(os.DirFS(root))
	if err != nil {
		return err
	}
	var bugs []mutant.Bug
	for _, name := range names {
		i := slices.IndexFunc(catalog, func(e mutant.Entry) bool { return e.Name == name })
		if i < 0 {
			return fmt.Errorf("no testdata/bugs.yaml has the bug %q; use its current name", name)
		}
		bugs = append(bugs, catalog[i].Bug())
	}
	build, err := mutant.NewBuild(root, dir, bugs)
	if err != nil {
		return err
	}
	_, err = fmt.Println(build.Overlay())
	return err
}
