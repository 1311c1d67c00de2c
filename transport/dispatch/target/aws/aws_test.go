package aws

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/targettest"
)

var fixedKeys = sdk.Credentials{AccessKeyID: "AKIATEST", SecretAccessKey: "fixed-secret", SessionToken: "fixed-token"}

type reply struct {
	status       int
	header, body string // header is "Name: value"
}

type request struct {
	*http.Request
	body []byte
}

// stub gives the replies in order, and repeats the last one.
type stub struct {
	mu       sync.Mutex
	replies  []reply
	requests []request
}

func (s *stub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.replies[min(len(s.requests), len(s.replies)-1)]
	s.requests = append(s.requests, request{r, body})
	if name, value, ok := strings.Cut(next.header, ": "); ok {
		w.Header().Set(name, value)
	}
	w.WriteHeader(next.status)
	io.WriteString(w, next.body)
}

func (s *stub) request(i int) request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests[i]
}

func serve(t *testing.T, kind *target.Kind, url string, replies ...reply) (targettest.Destination, *stub) {
	s := &stub{replies: replies}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	return targettest.Destination{Kind: kind, Config: target.Config{URL: url, Settings: target.Settings{AWS: target.AWS{
		Region: "eu-west-1", Endpoint: server.URL, AccessKeyID: fixedKeys.AccessKeyID, SecretAccessKey: fixedKeys.SecretAccessKey, SessionToken: fixedKeys.SessionToken,
	}}}}, s
}

func records(channels ...string) (batch []target.Record) {
	for i, channel := range channels {
		batch = append(batch, targettest.Event{Channel: channel, Seq: uint64(i + 1)}.Record())
	}
	return batch
}

// checkSignature signs the request again as the server received it.
func checkSignature(t *testing.T, r request, keys sdk.Credentials, service string) {
	t.Helper()
	again, _ := http.NewRequest(r.Method, "http://"+r.Host+r.RequestURI, bytes.NewReader(r.body))
	again.Header = r.Header.Clone()
	again.Header.Del("Accept-Encoding") // added after signing
	again.Header.Del("Content-Length")
	when, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	sum := sha256.Sum256(r.body)
	if err := v4.NewSigner().SignHTTP(t.Context(), keys, again, hex.EncodeToString(sum[:]), service, "eu-west-1", when); err != nil {
		t.Fatal(err)
	}
	if got, want := r.Header.Get("Authorization"), again.Header.Get("Authorization"); got != want {
		t.Errorf("signed with %s, want %s", got, want)
	}
}

const queueURL = "sqs://123456789012/q.fifo"

func TestErrorClasses(t *testing.T) {
	for _, c := range []struct {
		kind  *target.Kind
		url   string
		reply reply
		class target.Class
	}{
		{&Lambda, "lambda://f", reply{200, "X-Amz-Function-Error: Unhandled", `{"errorMessage":"boom"}`}, target.Refused},
		{&Lambda, "lambda://f", reply{413, "X-Amzn-ErrorType: RequestTooLargeException", ""}, target.TooLarge},
		{&Lambda, "lambda://f", reply{400, "X-Amzn-ErrorType: InvalidRequestContentException:http://internal/", ""}, target.Refused},
		{&Lambda, "lambda://f", reply{404, "X-Amzn-ErrorType: ResourceNotFoundException", ""}, target.Setup},
		{&Lambda, "lambda://f", reply{403, "", `{"message":"x-amz-security-token:fixed-token"}`}, target.Setup},
		{&Lambda, "lambda://f", reply{429, "X-Amzn-ErrorType: TooManyRequestsException", ""}, target.Retry},
		{&Lambda, "lambda://f", reply{302, "Location: /elsewhere", ""}, target.Retry},
		{&SQS, queueURL, reply{400, "", `{"__type":"com.amazonaws.sqs#QueueDoesNotExist"}`}, target.Setup},
		{&SQS, queueURL, reply{400, "", `{"__type":"com.amazonaws.sqs#RequestThrottled"}`}, target.Retry},
		{&SQS, queueURL, reply{200, "", `{"Failed":[{"Id":"0","Code":"InvalidMessageContents","SenderFault":true}]}`}, target.Refused},
		{&SQS, queueURL, reply{200, "", `{"Failed":[{"Id":"0","Code":"InvalidParameterValue","SenderFault":true,` +
			`"Message":"One or more parameters cannot be validated. Reason: Message must be shorter than 1024 bytes."}]}`}, target.TooLarge},
		{&SQS, queueURL, reply{200, "", `{"Failed":[{"Id":"0","Code":"InternalError"}]}`}, target.Retry},
		{&SQS, queueURL, reply{200, "", `{}`}, target.Retry},
		{&SQS, queueURL, reply{200, "", `<html>`}, target.Retry},
		{&Kinesis, "kinesis://s", reply{400, "", `{"__type":"AccessDeniedException"}`}, target.Setup},
		{&Kinesis, "kinesis://s", reply{400, "", `{"__type":"ValidationException"}`}, target.Refused},
		{&Kinesis, "kinesis://s", reply{400, "", `{"__type":"ValidationException","message":"Value at 'records.1.member.data' ` +
			`failed to satisfy constraint: Member must have length less than or equal to 1024"}`}, target.TooLarge},
		{&Kinesis, "kinesis://s", reply{400, "", `{"__type":"InvalidArgumentException","message":"Records size exceeds 5 MB limit"}`}, target.TooLarge},
		{&Kinesis, "kinesis://s", reply{400, "", `{"__type":"InvalidArgumentException","message":"The stream is being updated"}`}, target.Retry},
		{&Kinesis, "kinesis://s", reply{413, "", ""}, target.TooLarge},
		{&Lambda, "lambda://f", reply{413, "X-Amzn-ErrorType: RequestEntityTooLargeException", ""}, target.TooLarge},
		{&SQS, queueURL, reply{400, "", `{"__type":"com.amazonaws.sqs#InvalidParameterValueException","message":"Message must be shorter than 1024 bytes."}`}, target.TooLarge},
		{&Kinesis, "kinesis://s", reply{500, "", ""}, target.Retry},
		{&Kinesis, "kinesis://s", reply{200, "", `{}`}, target.Retry},
	} {
		d, s := serve(t, c.kind, c.url, c.reply)
		batch := records("a")
		err := d.Open(t).Send(t.Context(), batch)
		e, ok := errors.AsType[*target.Error](err)
		if !ok || e.Class != c.class || e.Stage != target.Response || strings.Contains(e.Error(), "fixed-") ||
			(e.Record == &batch[0]) != (c.class == target.Refused || c.class == target.TooLarge) {
			t.Errorf("%s, %v: got %#v (%v), want class %d", c.kind.Name, c.reply, err, err, c.class)
		}
		checkSignature(t, s.request(0), fixedKeys, strings.ToLower(c.kind.Name))
	}
}

func TestLambdaRequest(t *testing.T) {
	for async, invocation := range map[bool]string{false: "RequestResponse", true: "Event"} {
		d, s := serve(t, &Lambda, "lambda://arn:aws:lambda:eu-west-1:123456789012:function:f:live", reply{status: 200})
		d.Config.Settings.AWS.Async = async
		if err := d.Open(t).Send(t.Context(), records("a")); err != nil {
			t.Fatal(err)
		}
		r := s.request(0)
		const path = "/2015-03-31/functions/arn%3Aaws%3Alambda%3Aeu-west-1%3A123456789012%3Afunction%3Af%3Alive/invocations"
		if got := r.Header.Get("X-Amz-Invocation-Type"); r.RequestURI != path || got != invocation {
			t.Errorf("got %s with %s", r.RequestURI, got)
		}
		checkSignature(t, r, fixedKeys, "lambda")
	}
}

func TestAssumedRoleSignsRequests(t *testing.T) {
	sts, stsCalls := serve(t, nil, "", reply{200, "", `<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ASIAROLE</AccessKeyId>
		<SecretAccessKey>role-secret</SecretAccessKey><SessionToken>role-token</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>
		</Credentials></AssumeRoleResult></AssumeRoleResponse>`})
	d, s := serve(t, &Lambda, "lambda://f", reply{status: 200})
	a := &d.Config.Settings.AWS
	a.RoleARN, a.ExternalID, a.STSEndpoint = "arn:aws:iam::123456789012:role/r", "shop", sts.Config.Settings.AWS.Endpoint
	if err := d.Open(t).Send(t.Context(), records("a")); err != nil {
		t.Fatal(err)
	}
	if body := string(stsCalls.request(0).body); !strings.Contains(body, "ExternalId=shop") {
		t.Errorf("STS received %s", body)
	}
	checkSignature(t, s.request(0), sdk.Credentials{AccessKeyID: "ASIAROLE", SecretAccessKey: "role-secret", SessionToken: "role-token"}, "lambda")
}

func TestKinesisRepeatsAThrottledRecordBeforeItsSuccessor(t *testing.T) {
	d, s := serve(t, &Kinesis, "kinesis://s",
		reply{200, "", `{"Records":[{"ErrorCode":"ProvisionedThroughputExceededException"},{}]}`}, reply{200, "", `{"Records":[{}]}`})
	if err := d.Open(t).Send(t.Context(), records("a", "a", "b")); err != nil {
		t.Fatal(err)
	}
	for i, want := range [][]uint64{{1, 3}, {1}, {2}} {
		var in struct{ Records []struct{ Data []byte } }
		json.Unmarshal(s.request(i).body, &in)
		var got []uint64
		for _, r := range in.Records {
			var e targettest.Event
			json.Unmarshal(r.Data, &e)
			got = append(got, e.Seq)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("request %d has the events %v, want %v", i, got, want)
		}
	}
}

// TestSQSEntriesObeyAWSLimits covers the limits that moto does not enforce.
func TestSQSEntriesObeyAWSLimits(t *testing.T) {
	q := &queue{client: &client{config: &target.Config{}}, fifo: true}
	for _, r := range records(append([]string{""}, targettest.HostileChannels...)...) {
		r.Headers = map[string]string{"X-Ably-Envelope-Channel": r.Channel}
		for i := range 12 {
			r.Headers[fmt.Sprint("x-ably-message-", i)] = "v"
		}
		e := q.entry(&r, 0)
		var back targettest.Event
		if !groupID.MatchString(e.GroupID) || !groupID.MatchString(e.DeduplicationID) || !isSQSText(e.MessageBody) || len(e.MessageAttributes) != sqsMaxAttributes ||
			json.Unmarshal([]byte(e.MessageBody), &back) != nil || back.Channel != r.Channel || e.MessageAttributes[target.HeaderID].StringValue == "" {
			t.Errorf("channel %.40q: %+v", r.Channel, e)
		}
	}
	for body, want := range map[string][2]string{"": {"-", "empty"}, "\x00\xff": {"AP8=", "base64"}, "text": {"text", ""}} {
		e := q.entry(&target.Record{Body: []byte(body)}, 0)
		if got := [2]string{e.MessageBody, e.MessageAttributes[headerEncoding].StringValue}; got != want {
			t.Errorf("%q became %q, want %q", body, got, want)
		}
	}
}
