package meter

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
)

// documentPrefix begins the names of the series that hold documents.
const documentPrefix = "b/"

// MaxDocumentBytes bounds the value of a document, so that it fits into the space that a full block has left.
const MaxDocumentBytes = 8 << 10

// Document is an opaque value that is stored like the month of a series. It is therefore compacted, repaired and backed up with the usage.
type Document struct {
	DocumentKey
	Value []byte
}

// DocumentKey identifies a Document.
type DocumentKey struct {
	Name     string // without a slash
	AtMs     int64  // a whole minute
	Revision int
}

// Put returns the row that keeps the document for some time from AtMs.
func (d Document) Put(kept time.Duration) Put {
	return Put{Table: TableRows, Key: rowKey(Month, documentPrefix+d.Name, d.AtMs, uint64(d.Revision)), Value: d.Value, ExpireMs: d.AtMs + kept.Milliseconds()}
}

// IsDocument reports whether a key of TableRows is that of a document.
func IsDocument(key string) bool { return strings.HasPrefix(key, rowGroup(Month, documentPrefix)) }

// ReadDocuments returns the documents with some names whose times are in a period. It reads each block at most once.
func ReadDocuments(ctx context.Context, a *Archive, names []string, p Period) (map[DocumentKey][]byte, error) {
	found, wanted, hashes := map[DocumentKey][]byte{}, map[string]string{}, []uint64{}
	add := func(name string, r past) {
		if p.contains(r.start) {
			found[DocumentKey{name, r.start, int(r.term)}] = slices.Clone(r.value)
		}
	}
	for _, name := range names {
		series := documentPrefix + name
		wanted[series], hashes = name, append(hashes, xxhash.Sum64String(series))
		for _, row := range a.log.Scan(TableRows, rowGroup(Month, series)+"/", "") {
			if _, start, term, ok := parseRowKey(row.Key); ok {
				add(name, past{start, term, row.Value})
			}
		}
	}
	// The blocks come last, because they are committed before the rows that they replace are deleted.
	_, blocks := a.stored(Month)
	blocks = startingIn(blocks, Period{p.FromMs - windowMs[Month] + 1, p.ToMs})
	passed := countProgress(ctx, 0, 1, len(blocks))
	for _, b := range blocks {
		if passed != nil {
			passed()
		}
		inBucket := func(hash uint64) bool { return hash%uint64(b.buckets) == uint64(b.bucket) }
		if !slices.ContainsFunc(hashes, inBucket) {
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := a.walkBlock(b, func(r record) {
			if name, ok := wanted[string(r.series)]; ok {
				add(name, r.past)
			}
		}); err != nil {
			return nil, err
		}
	}
	return found, nil
}
