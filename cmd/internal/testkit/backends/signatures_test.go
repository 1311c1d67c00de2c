//go:build integration

package backends

import (
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/targettest"
)

func (m *moto) post(t *testing.T, path string, header http.Header, body string) []byte {
	resp, answer, err := m.relay.forward(t.Context(), m.addr(1)+path, header, []byte(body))
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %v: %s", path, body, err, answer)
	}
	return answer
}

// authenticating calls test with the settings of a user that has one permission, while moto verifies signatures and permissions.
func (m *moto) authenticating(t *testing.T, action string, test func(target.AWS)) {
	iam := func(form string) []byte {
		return m.post(t, "/", http.Header{
			"Content-Type":  {"application/x-www-form-urlencoded"},
			"Authorization": {"AWS4-HMAC-SHA256 Credential=AKIATEST/20260101/us-east-1/iam/aws4_request, SignedHeaders=host, Signature=0"},
		}, fmt.Sprint("Version=2010-05-08&UserName=user", destinations.Load(), "&Action=", form))
	}
	iam("CreateUser")
	iam("PutUserPolicy&PolicyName=send&PolicyDocument=" +
		url.QueryEscape(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"`+action+`","Resource":"*"}]}`))
	var key struct {
		ID     string `xml:"CreateAccessKeyResult>AccessKey>AccessKeyId"`
		Secret string `xml:"CreateAccessKeyResult>AccessKey>SecretAccessKey"`
	}
	if err := xml.Unmarshal(iam("CreateAccessKey"), &key); err != nil {
		t.Fatal(err)
	}
	m.post(t, "/moto-api/reset-auth", http.Header{}, "0") // the number of requests that need no signature
	defer m.post(t, "/moto-api/reset-auth", http.Header{}, "inf")
	// The relay would change the Host header, which is signed.
	test(target.AWS{Region: awsRegion, Endpoint: "http://" + m.addr(1), AccessKeyID: key.ID, SecretAccessKey: key.Secret})
}

func TestMotoVerifiesSignatures(t *testing.T) {
	type emulator interface {
		authenticating(*testing.T, string, func(target.AWS))
	}
	for name, action := range map[string]string{"sqs": "sqs:SendMessage*", "kinesis": "kinesis:PutRecords"} {
		t.Run(name, func(t *testing.T) {
			s := server(t, name)
			d, signed := direct(t, create(t, s)), targettest.Event{Channel: "日本語 room", Seq: 1}
			s.(emulator).authenticating(t, action, func(settings target.AWS) {
				d.Config.Settings.AWS = settings
				if err := d.Open(t).Send(t.Context(), []target.Record{signed.Record()}); err != nil {
					t.Error(err)
				}
				d.Config.Settings.AWS.SecretAccessKey = targettest.WrongSecret
				err := d.Open(t).Send(t.Context(), []target.Record{targettest.Event{Channel: "a", Seq: 2}.Record()})
				if target.ClassOf(err) != target.Setup || !strings.Contains(err.Error(), "SignatureDoesNotMatch") {
					t.Errorf("with a wrong secret, got %v", err)
				}
			})
			got, err := d.Read(t.Context())
			if err := errors.Join(err, targettest.Verify([]targettest.Event{signed}, got, true)); err != nil {
				t.Error(err)
			}
		})
	}
}
