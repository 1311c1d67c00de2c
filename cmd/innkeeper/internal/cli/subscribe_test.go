package cli

import (
	"encoding/json"
	"testing"

	"innkeeper/transport/ably/wire"
)

func TestDecodeData(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		shape          wire.Shape
		data, encoding string
		want, rest     string
	}{
		{wire.ShapeNone, "", "", `null`, ""},
		{wire.ShapeString, "hi", "", `"hi"`, ""},
		{wire.ShapeString, `{"a":1}`, "json", `{"a":1}`, ""},
		{wire.ShapeString, "eyJhIjoxfQ==", "json/utf-8/base64", `{"a":1}`, ""},
		{wire.ShapeString, "aGk=", "utf-8/base64", `"hi"`, ""},
		{wire.ShapeString, "/wA=", "base64", `"/wA="`, "base64"},
		{wire.ShapeString, "/wA=", "json/utf-8/cipher+aes-256-cbc/base64", `"/wA="`, "json/utf-8/cipher+aes-256-cbc/base64"},
		{wire.ShapeString, "no", "json", `"no"`, "json"},
		{wire.ShapeBinary, "\xff", "", `"/w=="`, "base64"},
	} {
		data, rest := decodeData(&wire.Message{Shape: c.shape, Data: []byte(c.data), Encoding: c.encoding})
		if got, _ := json.Marshal(data); string(got) != c.want || rest != c.rest {
			t.Errorf("%q in %q is %s in %q, want %s in %q", c.data, c.encoding, got, rest, c.want, c.rest)
		}
	}
}
