package grpc

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"innkeeper/transport/dispatch/target"
)

// deliverRequest encodes the leading records of a batch as a DeliverRequest of docs/reference/events.proto, and returns their number.
// The request exceeds limit only if it has a single record.
func deliverRequest(c *Config, batch []target.Record, limit int) (request []byte, n int) {
	request = appendText(appendText(appendText(nil, 1, c.App), 2, c.Rule), 3, c.Source)
	var event []byte
	for ; n < len(batch); n++ {
		event = appendDeliverEvent(event[:0], c, &batch[n])
		if n > 0 && len(request)+1+protowire.SizeBytes(len(event)) > limit {
			break
		}
		request = appendBytes(request, 4, event)
	}
	return request, n
}

func appendDeliverEvent(dst []byte, c *Config, record *target.Record) []byte {
	dst = appendText(dst, 1, c.DedupID(record))
	dst = appendText(dst, 2, record.Channel)
	dst = appendText(dst, 3, record.Type)
	dst = protowire.AppendVarint(protowire.AppendTag(dst, 4, protowire.VarintType), record.Seq)
	dst = protowire.AppendVarint(protowire.AppendTag(dst, 5, protowire.VarintType), uint64(record.TimeMs))
	dst = appendText(dst, 6, record.ContentType)
	dst = appendBytes(dst, 7, record.Body)
	for _, name := range slices.Sorted(maps.Keys(record.Headers)) {
		dst = appendBytes(dst, 8, appendText(appendText(nil, 1, name), 2, record.Headers[name]))
	}
	return dst
}

// appendText appends a string field, which must be valid UTF-8.
func appendText(dst []byte, field protowire.Number, value string) []byte {
	return protowire.AppendString(protowire.AppendTag(dst, field, protowire.BytesType), strings.ToValidUTF8(value, "\uFFFD"))
}

func appendBytes(dst []byte, field protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, field, protowire.BytesType), value)
}
