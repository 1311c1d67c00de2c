package signature

import (
	"testing"
	"time"
)

// The credentials and signatures of the worked examples in Pusher's documentation.
const (
	key    = "278d425bdf160c739803"
	secret = "7ad3773142a6692b25b8"
	query  = "auth_key=" + key + "&auth_timestamp=1353088179&auth_version=1.0&body_md5=ec365a775a4cd0599faeb73354201b6f" +
		"&auth_signature=da454824c97ba181a32ccc17a72625ba02771f50b50e1e7430e47a1f3f457e6c"
)

var signedAt = time.Unix(1353088179, 0)

func TestDocumentedRequest(t *testing.T) {
	q := ParseQuery(query)
	for skew, valid := range map[time.Duration]bool{0: true, MaxClockSkew: true, -MaxClockSkew: true, MaxClockSkew + time.Second: false, -MaxClockSkew - time.Second: false} {
		if err := q.Verify(secret, "POST", []string{"/apps/3/events"}, signedAt.Add(skew)); (err == nil) != valid {
			t.Errorf("with a skew of %v: %v", skew, err)
		}
	}
	if err := q.VerifyBody([]byte(`{"name":"foo","channels":["project-3"],"data":"{\"some\":\"data\"}"}`)); err != nil {
		t.Error(err)
	}
	if q.VerifyBody(nil) == nil {
		t.Error("the body can be removed")
	}
}

func TestDocumentedSubscription(t *testing.T) {
	const digest = "58df8b0c36d6982b82c3ecf6b4662e34fe8c25bba48f5369f135bf843651c3a4"
	text := Subscription("1234.1234", "private-foobar", "")
	for auth, valid := range map[string]bool{key + ":" + digest: true, key + "::user::" + digest: true, digest: false, key + ":": false, key + ":" + digest[:62]: false} {
		if err := CheckAuth(key, secret, text, auth); (err == nil) != valid {
			t.Errorf("%q: %v", auth, err)
		}
	}
}

//fuzz:preauth
func FuzzParseQuery(f *testing.F) {
	f.Add(query)
	f.Add("A=%zz&b=a;b&=&c")
	f.Fuzz(func(t *testing.T, raw string) {
		q := ParseQuery(raw)
		if q.Verify("another secret", "POST", []string{"/apps/3/events"}, signedAt) == nil {
			t.Fatalf("%q is valid under another secret", raw)
		}
		q["auth_version"], q["auth_timestamp"] = "1.0", "1353088179"
		q["auth_signature"] = Sign(secret, q.Text("GET", "/"))
		if err := q.Verify(secret, "GET", []string{"/"}, signedAt); err != nil {
			t.Fatal(err)
		}
	})
}
