package wholenode

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
	"innkeeper/raftstore/raftstoretest"
	"innkeeper/transport/billing/meter"
)

const januaryStatements = "/accounts/acme/statements?month=2000-01&revisions=all"

func usageInFiles(cfg *config.Config) { cfg.Meter.MemoryBytes = 1 }

// backedUpRows returns the rows of a table.
func (a billedApp) backedUpRows(table string) (found []raftstore.Row) {
	unchanged := func(_ string, row raftstore.Row) ([]byte, error) { return row.Value, nil }
	_, err := raftstore.ReadBackup("", backupSource(a.App).Backup, unchanged, func(_ int, rows func(string) []raftstore.Row) { found = rows(table) })
	a.Must(err)
	return found
}

// loseFiles deletes the usage files of a unit, and accepts the loss.
func (a billedApp) loseFiles(unit meter.Unit) {
	a.deleteFiles(unit)
	a.acceptLoss(unit)
}

func (a billedApp) deleteFiles(unit meter.Unit) {
	time.Sleep(80 * time.Second) // the next compaction
	for _, row := range a.backedUpRows(meter.TableBlocks) {
		file, _, err := meter.FileOf(meter.Stored{Key: row.Key, Value: row.Value})
		a.Must(err)
		if u, _, _ := meter.StartsOf(meter.TableBlocks, row.Key); u == unit {
			a.Must(os.RemoveAll(filepath.Join(a.Nodes[0].Config.Node.DataDir, "usage", file.Name())))
		}
	}
}

func (a billedApp) restartWithRow(put raftstore.Put, term uint64) {
	a.Nodes[0].Kill()
	a.Must(raftstoretest.AppendRows([]raftstore.Disk{a.Nodes[0].Disk}, term, []raftstore.Put{put}))
	a.Start()
}

// removeRow removes the row of meter.TableRows whose key contains a text.
func (a billedApp) removeRow(text string) meter.Stored {
	matches := func(r raftstore.Row) bool { return strings.Contains(r.Key, text) }
	rows := a.backedUpRows(meter.TableRows)
	i := slices.IndexFunc(rows, matches)
	if i < 0 {
		a.Fatalf("no key contains %s", text)
	}
	a.restartWithRow(raftstore.Put{Table: meter.TableRows, Key: rows[i].Key, Value: rows[i].Value, ExpireMs: 1}, aged.Term)
	a.Eventually("the row expires", func() error {
		if slices.ContainsFunc(a.backedUpRows(meter.TableRows), matches) {
			time.Sleep(time.Second)
			return errors.New("it is still stored")
		}
		return nil
	})
	return meter.Stored{Key: rows[i].Key, Value: rows[i].Value}
}

// addMissingFile compacts a removed row into a block whose file does not exist.
func (a billedApp) addMissingFile(row meter.Stored) meter.BlockFile {
	windows, _ := meter.ClosedWindows([]meter.Stored{row}, nil, time.Now().UnixMilli())
	blocks, err := windows[0].Blocks(1, meter.DefaultRetention, func() uint64 { return 1 })
	a.Must(err)
	file, _, err := meter.FileOf(meter.Stored{Key: blocks[0].Key, Value: blocks[0].Value})
	a.Must(err)
	a.restartWithRow(raftstore.Put{Table: meter.TableBlocks, Key: blocks[0].Key, Value: file.Reference()}, 2*aged.Term)
	return file
}

func (a billedApp) acceptLoss(unit meter.Unit) {
	verifiedBackup(a.App) // the node notices the loss
	answer, err := a.Admin("POST", "/backup/accept-loss", "")
	a.Must(err)
	a.Expect(answer, "usage by "+unit.String())
}

func TestLostStatementIsIssuedAgain(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Configure: usageInFiles}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.send("room", 7)
		a.restartAt("2000-06-10 12:00:00")
		original := a.expectStatements(januaryStatements, "20000201T0000Z-1-1=7").Statements[0]

		a.loseFiles(meter.Month)
		if answer := strings.Join(strings.Fields(a.control("GET", januaryStatements, "")), ""); !strings.Contains(answer, `"reissued"`) {
			a.Expect(answer, `"pending":1`)
		}
		again := a.expectStatements(januaryStatements, "20000201T0000Z-1-2=7").Statements[0]
		if original.Reissued || !again.Reissued || !again.Complete || again.Limits != nil || !reflect.DeepEqual(again.Rows[0].Channels, original.Rows[0].Channels) {
			a.Fatalf("%+v\nwas issued again as\n%+v", original, again)
		}
		a.expectStatements("/accounts/acme/statements?month=2000-05", "20000601T0000Z-1-1=0")

		a.loseFiles(meter.Day)
		a.restartAt("2000-06-11 12:00:00")
		a.expectStatements(januaryStatements, "20000201T0000Z-1-2=7")
		a.loseFiles(meter.Month)
		if s := a.expectStatements(januaryStatements, "20000201T0000Z-1-3=0").Statements[0]; s.Complete || len(s.Rows[0].Lost) != 1 {
			a.Fatalf("without months and days, the statement is %+v", s)
		}
	})
}

func TestLossMarksOnlyTheAccountsThatItCanAffect(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Configure: usageInFiles}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.control("POST", "/accounts", `{"id":"idle"}`)
		a.send("room", 7)
		a.restartAt("2000-01-25 12:00:00")
		a.control("POST", "/accounts", `{"id":"later"}`)
		a.control("PATCH", "/apps/shop", `{"accountId":"later"}`)
		a.restartAt("2000-06-10 12:00:00")
		expect := func(period string, affected ...string) {
			all := a.report("split=account&" + period)
			export := strings.Split(string(all.CSV()), "\r\n")[1:]
			for i, row := range all.Rows {
				want := !slices.Contains(affected, row.Account)
				own := a.report("split=account&account=" + row.Account + "&" + period)
				if all.Complete || own.Complete != want || !strings.Contains(export[i], fmt.Sprintf(",true,%t,", want)) {
					a.Fatalf("%s: %s has the gaps %v, and the row %s", period, row.Account, own.Gaps, export[i])
				}
			}
		}
		a.loseFiles(meter.Day)
		expect("start=2000-01-01&end=2000-01-30", "acme")
		a.loseFiles(meter.Month) // nothing proves any longer that an account was idle
		expect("month=2000-01", "acme", "idle", "default")
		for _, s := range a.expectStatements("/statements?month=2000-01", strings.TrimSpace(strings.Repeat("20000201T0000Z-1-2=0 ", 4))).Statements {
			if s.Complete != (s.Account == "later") {
				a.Fatalf("the statement of %s has the gaps %v", s.Account, s.Gaps)
			}
		}
	})
}

// The parts of a statement are in different files only in a large cluster, so the test compacts one part itself.
func TestPartlyLostStatementIsSkippedAndReplaced(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		for range 120 {
			a.control("POST", "/accounts/acme/apps", fmt.Sprintf(`{"id":%q,"name":%q}`, rand.Text()+rand.Text(), rand.Text()+rand.Text()+rand.Text()))
		}
		a.send("room", 7)
		a.restartAt("2000-04-10 12:00:00")
		const path, later = "/accounts/acme/statements?revisions=all", "20000401T0000Z-1-1=0 20000301T0000Z-1-1=0 "
		end := a.expectStatements(path, later+"20000201T0000Z-1-1=7").Statements[2].End

		part := a.removeRow(fmt.Sprintf("#0/%013d/", end.UnixMilli()))
		a.expectStatements(path, strings.TrimSpace(later))
		file := a.addMissingFile(part)
		_, err := a.Admin("GET", "/v1"+path, "")
		a.Refused(err, file.Name())

		a.acceptLoss(meter.Month)
		if s := a.expectStatements(path, later+"20000201T0000Z-1-2=7").Statements[2]; !s.Reissued || !s.Complete || len(s.Rows) != 122 {
			a.Fatalf("the new statement has %d rows and the gaps %v; reissued is %t", len(s.Rows), s.Gaps, s.Reissued)
		}
		own, err := a.asCustomer(a.token("acme").Token, "statements?format=csv")
		a.Must(err)
		a.Expect(own, "20000201T0000Z-1-2")
	})
}
