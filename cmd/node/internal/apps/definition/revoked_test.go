package definition

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestRevocationsHideTheSecret(t *testing.T) {
	secret := Secret{Name: "web", Value: "the-leaked-secret"}
	one, other := Revocations{}.With(secret, 1), Revocations{}.With(secret, 1)
	if one.List[0].Fingerprint == other.List[0].Fingerprint {
		t.Errorf("two apps have the same fingerprint for a secret")
	}
	row, err := json.Marshal(one.With(secret, 2))
	if err != nil || strings.Contains(string(row), secret.Value) {
		t.Fatalf("the row is %s, %v", row, err)
	}
	read, err := ReadRevocations(row)
	if err != nil || len(read.List) != 1 || read.Find(secret.Value) == nil || read.Find(secret.Value+"2") != nil {
		t.Errorf("the row %s is read as %+v, %v", row, read, err)
	}
}

// A change of the format or of the fingerprint would bring back every revoked secret.
func TestStoredRevocationStillMatches(t *testing.T) {
	read, err := ReadRevocations([]byte(`{"salt":"SALT","list":[{"fingerprint":"a50c59ad0a47a086ebb7dae68dc93546","name":"web","created":1}]}`))
	if err != nil || read.Find("the-leaked-secret") == nil {
		t.Errorf("the stored revocation does not match: %v", err)
	}
}

func FuzzReadRevocations(f *testing.F) {
	f.Add([]byte(`{"salt":"s","list":[{"fingerprint":"0"}]}`), "secret")
	f.Fuzz(func(t *testing.T, row []byte, secret string) {
		read, err := ReadRevocations(row)
		if err == nil && read.With(Secret{Value: secret}, 1).Find(secret).ID() == "" {
			t.Errorf("the revocation of %q has no ID", secret)
		}
	})
}
