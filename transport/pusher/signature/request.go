package signature

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxClockSkew is how far auth_timestamp may be from the server's time.
const MaxClockSkew = 600 * time.Second

// Query is the query of an API request, with lower-case keys and unescaped values.
type Query map[string]string

// ParseQuery parses a raw query. Unlike url.ParseQuery it accepts semicolons, which are valid in channel names, and values that are
// not escaped: only some of Pusher's libraries escape them.
func ParseQuery(raw string) Query {
	q := Query{}
	for pair := range strings.SplitSeq(raw, "&") {
		if key, value, _ := strings.Cut(pair, "="); key != "" {
			q[strings.ToLower(unescape(key))] = unescape(value)
		}
	}
	if key := q["auth_key"]; strings.Contains(key, " ") { // no key has a space, and some libraries do not escape a plus sign
		q["auth_key"] = strings.ReplaceAll(key, " ", "+")
	}
	return q
}

func unescape(s string) string {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s
	}
	if plain, err := url.QueryUnescape(s); err == nil {
		return plain
	}
	return s
}

// Text returns the text that the request's signature covers.
func (q Query) Text(method, path string) string {
	keys, size := make([]string, 0, 8), len(method)+len(path)+2
	for key, value := range q {
		if key != "auth_signature" {
			keys, size = append(keys, key), size+len(key)+len(value)+2
		}
	}
	slices.Sort(keys)
	text := append(append(append(append(make([]byte, 0, size), method...), '\n'), path...), '\n')
	for i, key := range keys {
		if i > 0 {
			text = append(text, '&')
		}
		text = append(append(append(text, key...), '='), q[key]...)
	}
	return string(text)
}

// Verify checks the signature and the timestamp. Libraries differ in the form of the path that they sign, so any of paths is accepted.
func (q Query) Verify(secret, method string, paths []string, now time.Time) error {
	if version := q["auth_version"]; version != "1.0" {
		return fmt.Errorf("auth_version is %.20q, but must be 1.0", version)
	}
	if !slices.ContainsFunc(paths, func(path string) bool { return Valid(secret, q.Text(method, path), q["auth_signature"]) }) {
		return fmt.Errorf("%w: expected the HMAC SHA256 hex digest of %.600q; check the app's secret", ErrInvalid, q.Text(method, paths[0]))
	}
	seconds, err := strconv.ParseInt(q["auth_timestamp"], 10, 64)
	if skew := int64(MaxClockSkew.Seconds()); err != nil || seconds < now.Unix()-skew || seconds > now.Unix()+skew {
		return fmt.Errorf("auth_timestamp %.20q is not within %d seconds of the server's time, %d; check the sender's clock",
			q["auth_timestamp"], skew, now.Unix())
	}
	return nil
}

// VerifyBody checks that the signed query covers the body.
func (q Query) VerifyBody(body []byte) error {
	given, ok := q["body_md5"]
	if !ok && len(body) == 0 {
		return nil
	}
	if actual := BodyMD5(body); !strings.EqualFold(given, actual) {
		return fmt.Errorf("body_md5 is %.40q, but the MD5 digest of the body is %s", given, actual)
	}
	return nil
}

// BodyMD5 returns the value of body_md5.
func BodyMD5(body []byte) string {
	digest := md5.Sum(body)
	return hex.EncodeToString(digest[:])
}
