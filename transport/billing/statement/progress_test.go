package statement

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/recorder"
	"innkeeper/transport/billing/usage"
	"innkeeper/transport/control"
)

const slowAccounts, slowRead = 10, 3 * time.Second

// slowService has each account's statement for January 2000 in a file of its own, on a slow disk.
func slowService(t *testing.T) *Service {
	log, files := tablestest.New(), map[meter.BlockFile][]byte{}
	put := func(table, key string, value []byte) {
		if _, err := log.Put(t.Context(), tables.Put{Table: table, Key: key, Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	endMs := time.Date(2000, 2, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	for i := range uint64(slowAccounts) {
		id, s := fmt.Sprint("account", i), withApps(1)
		s.Month = "2000-01"
		put(attribution.Table, fmt.Sprintf("%s %s 00000000", attribution.Account, id), []byte(`{"incarnation":1}`))
		row := encode(ref{meter.Account{ID: id, Incarnation: 1}, endMs, 1}, s)[0].Put(time.Hour)
		windows, _ := meter.ClosedWindows([]meter.Stored{{Key: row.Key, Value: row.Value}}, nil, endMs+365*dayMs)
		blocks, err := windows[0].Blocks(1, meter.DefaultRetention, func() uint64 { return i })
		if err != nil {
			t.Fatal(err)
		}
		file, _, _ := meter.FileOf(meter.Stored{Key: blocks[0].Key, Value: blocks[0].Value})
		files[file] = blocks[0].Value
		put(meter.TableBlocks, blocks[0].Key, file.Reference())
	}
	archive := recorder.New(recorder.Config{Log: log}).Archive
	archive.ReadFile = func(file meter.BlockFile) ([]byte, error) {
		time.Sleep(slowRead)
		return files[file], nil
	}
	return &Service{Usage: &usage.Service{Log: log, Archive: archive, Book: attribution.NewBook(log)}}
}

// exportSlowly returns the distinct percentages of a response, and its statements.
func exportSlowly(ctx context.Context, t *testing.T) (percentages []int, statements []Statement) {
	request, response := httptest.NewRequestWithContext(ctx, "GET", "/v1/statements?month=2000-01&progress=true", nil), httptest.NewRecorder()
	answer, err := slowService(t).ListAll(&control.Request{Request: request})
	control.Answer(response, answer, err)
	for values := json.NewDecoder(response.Body); ; {
		var value struct {
			Progress *int
			List
		}
		if values.Decode(&value) != nil || value.Progress == nil {
			return slices.Compact(percentages), value.Statements
		}
		percentages = append(percentages, *value.Progress)
	}
}

func TestSlowExportReportsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		percentages, statements := exportSlowly(t.Context(), t)
		if len(percentages) < slowAccounts || !slices.IsSorted(percentages) || slices.Max(percentages) > 100 || len(statements) != slowAccounts {
			t.Errorf("got the percentages %v and %d statements", percentages, len(statements))
		}
	})
}

func TestCanceledExportStopsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), slowRead+time.Second)
		defer cancel()
		began := time.Now()
		if _, statements := exportSlowly(ctx, t); len(statements) > 0 || time.Since(began) != 2*slowRead {
			t.Errorf("got %d statements after %v", len(statements), time.Since(began))
		}
	})
}
