package statement

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usage"
)

// A statement is compressed JSON, cut into documents. The first one is the head, and begins with the number of further parts and a hash of
// the content. The head is committed last, so a reader never sees half a statement. The names of the parts include the hash, so those
// of two leaders cannot mix.
const (
	headerBytes = 2 + 8
	partBytes   = meter.MaxDocumentBytes - headerBytes
	// maxDecodedBytes exceeds the statement of an account with as many apps as a cluster can meter.
	maxDecodedBytes = 512 << 20
)

var (
	errDamaged = errors.New("it is damaged")
	// errLost means that a part was in a file whose loss an operator has accepted.
	errLost = errors.New("a part of it is lost")
)

// compressors are reused, because each one allocates about a megabyte.
var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

func documentName(a meter.Account) string { return fmt.Sprintf("%s#%d", a.ID, a.Incarnation) }

func (r ref) key() meter.DocumentKey {
	return meter.DocumentKey{Name: documentName(r.account), AtMs: r.endMs, Revision: r.revision}
}

// head is the first document of a statement.
type head struct {
	ref
	value []byte
}

// partKeys returns the keys of the further documents.
func (h head) partKeys() (keys []meter.DocumentKey) {
	if len(h.value) < headerBytes {
		return nil
	}
	for i := range binary.BigEndian.Uint16(h.value) {
		key := h.key()
		key.Name = fmt.Sprintf("%s#%x#%d", key.Name, h.value[2:headerBytes], i)
		keys = append(keys, key)
	}
	return keys
}

// encode returns the documents of a statement in the order in which to commit them.
func encode(r ref, s *stored) (documents []meter.Document) {
	var content bytes.Buffer
	w := compressors.Get().(*gzip.Writer)
	defer compressors.Put(w)
	w.Reset(&content)
	_ = json.NewEncoder(w).Encode(s) // plain data, and a buffer does not fail
	_ = w.Close()
	parts := slices.Collect(slices.Chunk(content.Bytes(), partBytes))
	header := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(nil, uint16(len(parts)-1)), xxhash.Sum64(content.Bytes()))
	h := head{r, append(header, parts[0]...)}
	for i, key := range h.partKeys() {
		documents = append(documents, meter.Document{DocumentKey: key, Value: parts[i+1]})
	}
	return append(documents, meter.Document{DocumentKey: r.key(), Value: h.value})
}

func (h head) decode(parts map[meter.DocumentKey][]byte) (*stored, error) {
	if len(h.value) < headerBytes {
		return nil, errDamaged
	}
	content := slices.Clone(h.value[headerBytes:])
	for _, key := range h.partKeys() {
		if parts[key] == nil {
			return nil, errLost
		}
		content = append(content, parts[key]...)
	}
	r, err := gzip.NewReader(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxDecodedBytes)) // it verifies the checksum
	s := new(stored)
	if err != nil || json.Unmarshal(text, s) != nil || len(s.Rows) == 0 {
		return nil, errDamaged
	}
	return s, nil
}

// store reads and writes statements.
type store struct{ *usage.Service }

// heads returns the statements of some accounts whose cycles end in a period, by account ID and then newest first.
func (s store) heads(ctx context.Context, accounts []meter.Account, ends meter.Period) (list []head, err error) {
	names, byName := make([]string, len(accounts)), map[string]meter.Account{}
	for i, a := range accounts {
		names[i] = documentName(a)
		byName[names[i]] = a
	}
	documents, err := meter.ReadDocuments(ctx, s.Archive, names, ends)
	for key, value := range documents {
		list = append(list, head{ref{byName[key.Name], key.AtMs, key.Revision}, value})
	}
	slices.SortFunc(list, func(a, b head) int {
		return cmp.Or(cmp.Compare(a.account.ID, b.account.ID), cmp.Compare(b.endMs, a.endMs),
			cmp.Compare(b.account.Incarnation, a.account.Incarnation), cmp.Compare(b.revision, a.revision))
	})
	return list, err
}

func (s store) read(ctx context.Context, h head) (statement *stored, err error) {
	var names []string
	for _, key := range h.partKeys() {
		names = append(names, key.Name)
	}
	var parts map[meter.DocumentKey][]byte
	if len(names) > 0 {
		parts, err = meter.ReadDocuments(ctx, s.Archive, names, instant(h.endMs))
	}
	if err == nil {
		statement, err = h.decode(parts)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read statement %s of account %q: %w", h.id(), h.account.ID, err)
	}
	return statement, ctx.Err()
}

// write commits a statement. It fails if another leader has committed that revision.
func (s store) write(ctx context.Context, r ref, statement *stored) error {
	for _, d := range encode(r, statement) {
		p := d.Put(s.Retention[meter.Month])
		if _, err := s.Log.Put(ctx, tables.Put{Table: p.Table, Key: p.Key, Value: p.Value, ExpireMs: p.ExpireMs, IfAbsent: true}); err != nil {
			return err
		}
	}
	return nil
}

func instant(ms int64) meter.Period { return meter.Period{FromMs: ms, ToMs: ms + 1} }
