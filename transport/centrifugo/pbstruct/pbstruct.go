// Package pbstruct encodes Go structs as Protocol Buffers messages (proto3), so that one struct with json and pb tags describes a message
// for both HTTP and gRPC. Generated code cannot do that, because Centrifugo embeds bytes fields as raw JSON.
//
// The tag pb holds the field number. Fields may be booleans, integers, float64, strings, byte slices, structs, pointers to structs, slices
// of strings, bytes or structs, and maps with string keys. For encoding, an interface may hold a struct.
// The fields of an embedded struct without a tag belong to the enclosing message.
package pbstruct

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"sync"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// maxDepth bounds the nesting of decoded messages.
const maxDepth = 64

// MaxItems bounds the elements of a decoded slice or map.
const MaxItems = 100_000

// maxFields bounds the fields of one message, because a map that repeats a key never reaches MaxItems.
const maxFields = 3 * MaxItems

// ErrTooMany reports a slice or map with more than MaxItems elements.
var ErrTooMany = fmt.Errorf("a list or map has more than %d elements", MaxItems)

// Raw is a message that the codec passes on unchanged. It refers to the data that it was decoded from.
type Raw []byte

// Codec is a gRPC codec for tagged structs.
type Codec struct{}

// Name returns the content subtype of Protocol Buffers.
func (Codec) Name() string { return "proto" }

// Marshal encodes the struct that v points to.
func (Codec) Marshal(v any) ([]byte, error) { return Marshal(v), nil }

// Marshal encodes the struct that v points to.
func Marshal(v any) []byte {
	if raw, ok := v.(*Raw); ok {
		return *raw
	}
	return appendMessage(nil, reflect.ValueOf(v).Elem())
}

// Unmarshal decodes into the struct that v points to. It skips unknown fields, and does not retain data.
func (Codec) Unmarshal(data []byte, v any) error {
	if raw, ok := v.(*Raw); ok {
		*raw = data
		return nil
	}
	return decodeMessage(data, reflect.ValueOf(v).Elem(), 0)
}

type field struct {
	number protowire.Number
	index  []int
}

var fieldCache sync.Map // reflect.Type to []field

func fieldsOf(t reflect.Type) []field {
	if cached, ok := fieldCache.Load(t); ok {
		return cached.([]field)
	}
	var fields []field
	for _, f := range reflect.VisibleFields(t) {
		if n, err := strconv.Atoi(f.Tag.Get("pb")); err == nil {
			fields = append(fields, field{protowire.Number(n), f.Index})
		}
	}
	fieldCache.Store(t, fields)
	return fields
}

func isRepeated(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8
}

func wireType(t reflect.Type) protowire.Type {
	switch t.Kind() {
	case reflect.Bool, reflect.Int32, reflect.Int64, reflect.Uint32, reflect.Uint64:
		return protowire.VarintType
	case reflect.Float64:
		return protowire.Fixed64Type
	}
	return protowire.BytesType
}

func appendMessage(b []byte, v reflect.Value) []byte {
	for _, f := range fieldsOf(v.Type()) {
		switch value := v.FieldByIndex(f.index); {
		case value.IsZero():
		case isRepeated(value.Type()):
			for i := range value.Len() {
				b = appendField(b, f.number, value.Index(i))
			}
		case value.Kind() == reflect.Map:
			for key, item := range value.Seq2() {
				b = protowire.AppendTag(b, f.number, protowire.BytesType)
				b = protowire.AppendBytes(b, appendField(appendField(nil, 1, key), 2, item))
			}
		default:
			b = appendField(b, f.number, value)
		}
	}
	return b
}

func appendField(b []byte, number protowire.Number, v reflect.Value) []byte {
	b = protowire.AppendTag(b, number, wireType(v.Type()))
	switch v.Kind() {
	case reflect.Bool:
		return protowire.AppendVarint(b, protowire.EncodeBool(v.Bool()))
	case reflect.Int32, reflect.Int64:
		return protowire.AppendVarint(b, uint64(v.Int()))
	case reflect.Uint32, reflect.Uint64:
		return protowire.AppendVarint(b, v.Uint())
	case reflect.Float64:
		return protowire.AppendFixed64(b, math.Float64bits(v.Float()))
	case reflect.String:
		return protowire.AppendString(b, v.String())
	case reflect.Slice:
		return protowire.AppendBytes(b, v.Bytes())
	}
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if v = reflect.Indirect(v); !v.IsValid() {
		return protowire.AppendBytes(b, nil)
	}
	return protowire.AppendBytes(b, appendMessage(nil, v))
}

func decodeMessage(b []byte, v reflect.Value, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("message is nested more than %d levels deep", maxDepth)
	}
	fields := fieldsOf(v.Type())
	return decodeFields(b, depth, func(number protowire.Number) reflect.Value {
		for _, f := range fields {
			if f.number == number {
				return v.FieldByIndex(f.index)
			}
		}
		return reflect.Value{}
	})
}

// decodeFields stores each field of b in the value that target returns for its number, if that value is valid.
func decodeFields(b []byte, depth int, target func(protowire.Number) reflect.Value) error {
	for count := 0; len(b) > 0; count++ {
		if count > maxFields {
			return ErrTooMany
		}
		number, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		size := protowire.ConsumeFieldValue(number, typ, b[n:])
		if size < 0 {
			return protowire.ParseError(size)
		}
		if v := target(number); v.IsValid() && typ == wireType(v.Type()) {
			if err := decodeValue(b[n:n+size], v, depth); err != nil {
				return err
			}
		}
		b = b[n+size:]
	}
	return nil
}

// decodeValue decodes one value, whose length and wire type have been checked.
func decodeValue(b []byte, v reflect.Value, depth int) error {
	switch wireType(v.Type()) {
	case protowire.VarintType:
		n, _ := protowire.ConsumeVarint(b)
		if v.Kind() == reflect.Bool {
			v.SetBool(n != 0)
		} else {
			v.Set(reflect.ValueOf(n).Convert(v.Type()))
		}
		return nil
	case protowire.Fixed64Type:
		n, _ := protowire.ConsumeFixed64(b)
		v.SetFloat(math.Float64frombits(n))
		return nil
	}
	content, _ := protowire.ConsumeBytes(b)
	switch t := v.Type(); {
	case t.Kind() == reflect.String:
		if !utf8.Valid(content) {
			return errors.New("string field contains invalid UTF-8")
		}
		v.SetString(string(content))
	case (isRepeated(t) || t.Kind() == reflect.Map) && v.Len() == MaxItems:
		return ErrTooMany
	case isRepeated(t):
		v.Set(reflect.Append(v, reflect.Zero(t.Elem())))
		return decodeValue(b, v.Index(v.Len()-1), depth)
	case t.Kind() == reflect.Slice:
		v.SetBytes(append([]byte(nil), content...))
	case t.Kind() == reflect.Map:
		return decodeEntry(content, v, depth)
	case t.Kind() == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(t.Elem()))
		}
		return decodeMessage(content, v.Elem(), depth+1)
	default:
		return decodeMessage(content, v, depth+1)
	}
	return nil
}

func decodeEntry(b []byte, m reflect.Value, depth int) error {
	entry := [3]reflect.Value{1: reflect.New(m.Type().Key()).Elem(), 2: reflect.New(m.Type().Elem()).Elem()}
	err := decodeFields(b, depth, func(number protowire.Number) reflect.Value {
		if number > 2 {
			return reflect.Value{}
		}
		return entry[number]
	})
	if m.IsNil() {
		m.Set(reflect.MakeMap(m.Type()))
	}
	m.SetMapIndex(entry[1], entry[2])
	return err
}
