package api

import (
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"

	"github.com/centrifugal/protocol"
	"github.com/centrifugal/protocol/cfjson"
)

// Package cfjson may change in any release of its module. These tests compare everything that the dialect uses of it with encoding/json.

const everyToken = `{"channel":"a\u00e9\ud83d\ude00\n\"é","idempotency_key":"k","skip_history":true,"delta":false,"tags":{"a":"b"},"data":[-0.5e+1,null,{"":[]}]}`

func compareWithEncodingJSON(t *testing.T, text string) {
	b := []byte(text)
	valid := json.Valid(b) && utf8.Valid(b)
	if len(b) <= fastMaxBytes && cfjson.Valid(b) != valid {
		t.Errorf("%q: Valid is not %t", text, valid)
	}

	var encoded, decoded string
	if err := json.Unmarshal(cfjson.AppendString(nil, text), &encoded); err != nil || encoded != string([]rune(text)) {
		t.Errorf("%q: AppendString encodes %q: %v", text, encoded, err)
	}
	if got, err := cfjson.UnmarshalString(b); err == nil && (json.Unmarshal(b, &decoded) != nil || got != decoded) {
		t.Errorf("%q: UnmarshalString returns %q, want %q", text, got, decoded)
	}
	if cfjson.Unmarshal(b, new(protocol.PublishRequest), 0) == nil && len(b) <= fastMaxBytes && !valid {
		t.Errorf("%q: Unmarshal accepts it", text)
	}

	var got, want publishRequest
	if err, wantErr := unmarshal(b, &got), json.Unmarshal(b, &want); (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
		t.Errorf("%q: got %+v and %v, want %+v and %v", text, got, err, want, wantErr)
	}
	batch := []byte(`{"commands":[{"publish":` + text + `}]}`)
	var wantBatch struct{ Commands commandList }
	if list := publishesOf(batch); list != nil && (json.Unmarshal(batch, &wantBatch) != nil || !reflect.DeepEqual(list, wantBatch.Commands)) {
		t.Errorf("%q: the batch is %+v, want %+v", text, list, wantBatch.Commands)
	}
}

func TestCFJSONAgreesAfterEverySingleEdit(t *testing.T) {
	if !new(publishRequest).decodeCommon([]byte(everyToken)) {
		t.Error("the fast path does not take the original")
	}
	for _, text := range []string{everyToken, `"a\u00e9\ud83d\ude00\t<é"`} {
		for i := range len(text) {
			compareWithEncodingJSON(t, text[:i])
			for _, edit := range []string{"", " ", "\n", "\x00", "\x7f", "\xff", "\u2028", `"`, `\`, `\ud800`, ",", ":", "{", "}", "[", "]", "0", "-", ".", "E", "null"} {
				compareWithEncodingJSON(t, text[:i]+edit+text[i:])
				compareWithEncodingJSON(t, text[:i]+edit+text[i+1:])
			}
		}
	}
}

func FuzzCFJSON(f *testing.F) {
	f.Add(everyToken)
	f.Fuzz(compareWithEncodingJSON)
}
