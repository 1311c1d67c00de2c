package frame

import "testing"

func TestPrivileged(t *testing.T) {
	for extras, want := range map[string]string{
		`{"privileged":{"skipRule":"*"}}`: `{"skipRule":"*"}`, `{"privileged":{}}`: `{}`, `{"headers":{},"privileged":"x"}`: `"x"`,
		``: ``, `{}`: ``, `{"privileged":null}`: ``, `{"Privileged":{"skipRule":"*"}}`: ``, `{"headers":{"privileged":{}}}`: ``,
		`{"privileged":{},"privileged":null}`: ``, `{"privileged":null,"privileged":{}}`: `{}`, `{"x":"\"privileged\""}`: ``,
	} {
		if got := Privileged([]byte(extras)); string(got) != want {
			t.Errorf("%s: %s, want %s", extras, got, want)
		}
	}
}

func TestClaimsPrivilegeCoversEveryDecoder(t *testing.T) {
	for extras, want := range map[string]bool{
		`{"privileged":{}}`: true, `{"Privileged":{}}`: true, `{"PRIVILEGED":1}`: true, `{"\u0070rivileged":{}}`: true,
		`{"privileged":{},"privileged":null}`: true, `{"privileged":null,"priviLeged":{}}`: true,
		``: false, `{}`: false, `{"Privileged":null}`: false, `{"headers":{"privileged":{}}}`: false, `{"x":"privileged"}`: false,
	} {
		if got := ClaimsPrivilege([]byte(extras)); got != want {
			t.Errorf("%s: got %v", extras, got)
		}
	}
}
