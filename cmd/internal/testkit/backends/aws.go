package backends

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/node/config"
)

const (
	awsRegion  = "eu-west-1"
	awsAccount = "123456789012"
)

// awsClient never uses a proxy.
var awsClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// relay is the endpoint that targets connect to. It forwards one request at a time, because neither emulator is safe for
// concurrent use. It drops a request whose caller has gone away while it waited, but completes one that it has begun.
type relay struct {
	forwarded func(body []byte) error // optional; runs after each request of a target, before the next one

	targets  sync.Mutex // held for a target's request and the call of forwarded
	upstream sync.Mutex // held for any request
	server   *http.Server
	serving  sync.WaitGroup
}

func (r *relay) listen(addr, upstream string) error {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return
		}
		r.targets.Lock()
		defer r.targets.Unlock()
		if req.Context().Err() != nil {
			return
		}
		resp, answer, err := r.forward(context.Background(), upstream+req.RequestURI, req.Header, body)
		if err == nil && r.forwarded != nil {
			err = r.forwarded(body)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		for name, values := range resp.Header {
			if name != "Connection" {
				w.Header()[name] = values
			}
		}
		w.WriteHeader(resp.StatusCode)
		w.Write(answer)
	})}
	r.server = server
	r.serving.Go(func() { server.Serve(listener) })
	return nil
}

func (r *relay) forward(ctx context.Context, url string, header http.Header, body []byte) (*http.Response, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+url, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	req.Header = header
	r.upstream.Lock()
	defer r.upstream.Unlock()
	resp, err := awsClient.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	return resp, answer, err
}

func (r *relay) close() {
	if r.server != nil {
		r.server.Close()
		r.serving.Wait()
	}
}

// awsTarget has few lanes and a long timeout, because the lanes wait for each other in the relay.
func (h *host) awsTarget(url string) config.Target {
	return config.Target{
		URL: url, Lanes: new(2), Timeout: new(10 * time.Second),
		AWS: config.TargetAWS{Region: awsRegion, Endpoint: "http://" + h.addr(0), AccessKeyID: "AKIATEST", SecretAccessKey: password},
	}
}

// listening reports whether the emulator behind the relay accepts connections.
func (h *host) listening(ctx context.Context) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", h.addr(1))
	if err == nil {
		conn.Close()
	}
	return err
}

// moto keeps its data in memory only. Crash therefore stops just the relay, which resets all connections and refuses new ones.
type moto struct {
	*host
	relay relay
}

func (m *moto) Start(ctx context.Context) error {
	if m.process == nil {
		if err := m.run(ctx, m.listening, "env", "AWS_EC2_METADATA_DISABLED=true", program("moto_server"), "-H", "127.0.0.1", "-p", strconv.Itoa(m.ports[1])); err != nil {
			return err
		}
	}
	return m.relay.listen(m.addr(0), m.addr(1))
}

func (m *moto) Crash() { m.relay.close() }

func (m *moto) Close() {
	m.Crash()
	m.host.Close()
}

// call invokes an operation. moto selects the service by the credential scope, and does not verify the signature.
func (m *moto) call(ctx context.Context, operation string, in map[string]any, out any) error {
	service, version := "kinesis", "1.1"
	if strings.HasPrefix(operation, "AmazonSQS.") {
		service, version = "sqs", "1.0"
	}
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	resp, answer, err := m.relay.forward(ctx, m.addr(1)+"/", http.Header{
		"Content-Type": {"application/x-amz-json-" + version}, "X-Amz-Target": {operation},
		"Authorization": {"AWS4-HMAC-SHA256 Credential=AKIATEST/20260101/" + awsRegion + "/" + service + "/aws4_request, SignedHeaders=host, Signature=0"},
	}, body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode != http.StatusOK:
		return fmt.Errorf("%s: status %d: %.300s", operation, resp.StatusCode, answer)
	case out == nil:
		return nil
	}
	return json.Unmarshal(answer, out)
}

// sqsBacklog is how many messages a queue may hold before they are consumed. Each of moto's operations scans the whole queue.
const sqsBacklog = 20

type sqs struct {
	moto
	queues sync.Map // of *sqsQueue, by name
}

type sqsQueue struct {
	read func(context.Context) ([][]byte, error)
	sent int // since the last drain; guarded by relay.targets
}

func newSQS(h *host) *sqs {
	s := &sqs{moto: moto{host: h}}
	s.relay.forwarded = s.drain
	return s
}

// drain counts the messages of a request, and consumes its queue if that has grown too long.
func (s *sqs) drain(body []byte) (err error) {
	var request struct {
		QueueURL string
		Entries  []struct{}
	}
	if err := json.Unmarshal(body, &request); err != nil {
		return err
	}
	if found, ok := s.queues.Load(path.Base(request.QueueURL)); ok {
		q := found.(*sqsQueue)
		if q.sent += len(request.Entries); q.sent >= sqsBacklog {
			q.sent = 0
			_, err = q.read(context.Background())
		}
	}
	return err
}

func (s *sqs) Create(ctx context.Context, name string) (Destination, error) {
	var queue struct{ QueueURL string }
	read := accumulate(func(ctx context.Context) (bodies [][]byte, err error) {
		var out struct {
			Messages []struct{ Body, ReceiptHandle string }
		}
		if err := s.call(ctx, "AmazonSQS.ReceiveMessage", map[string]any{"QueueUrl": queue.QueueURL, "MaxNumberOfMessages": 10}, &out); err != nil || len(out.Messages) == 0 {
			return nil, err
		}
		var entries []map[string]string
		for i, m := range out.Messages {
			bodies, entries = append(bodies, []byte(m.Body)), append(entries, map[string]string{"Id": strconv.Itoa(i), "ReceiptHandle": m.ReceiptHandle})
		}
		return bodies, s.call(ctx, "AmazonSQS.DeleteMessageBatch", map[string]any{"QueueUrl": queue.QueueURL, "Entries": entries}, nil)
	})
	err := s.call(ctx, "AmazonSQS.CreateQueue", map[string]any{"QueueName": name + ".fifo", "Attributes": map[string]string{"FifoQueue": "true"}}, &queue)
	s.queues.Store(name+".fifo", &sqsQueue{read: read})
	return Destination{s.awsTarget("sqs://" + awsAccount + "/" + name + ".fifo"), read}, err
}

type kinesis struct{ moto }

func (k *kinesis) Create(ctx context.Context, name string) (Destination, error) {
	iterators := make([]string, 4)
	read := accumulate(func(ctx context.Context) (bodies [][]byte, err error) {
		for i, iterator := range iterators {
			var out struct {
				Records           []struct{ Data []byte }
				NextShardIterator string
			}
			if err := k.call(ctx, "Kinesis_20131202.GetRecords", map[string]any{"ShardIterator": iterator}, &out); err != nil {
				return bodies, err
			}
			iterators[i] = out.NextShardIterator
			for _, r := range out.Records {
				bodies = append(bodies, r.Data)
			}
		}
		return bodies, nil
	})
	err := k.call(ctx, "Kinesis_20131202.CreateStream", map[string]any{"StreamName": name, "ShardCount": len(iterators)}, nil)
	for i := 0; err == nil && i < len(iterators); i++ {
		var out struct{ ShardIterator string }
		err = k.call(ctx, "Kinesis_20131202.GetShardIterator",
			map[string]any{"StreamName": name, "ShardId": fmt.Sprintf("shardId-%012d", i), "ShardIteratorType": "TRIM_HORIZON"}, &out)
		iterators[i] = out.ShardIterator
	}
	return Destination{k.awsTarget("kinesis://" + name), read}, err
}

// lambdaFileVariable makes a process run as the function. It names the file that events are appended to.
const lambdaFileVariable = "INNKEEPER_TEST_LAMBDA_FILE"

// LambdaRejects is the word for which the function, used as a before-publish hook, rejects a message.
const LambdaRejects = "unwelcome"

// lambda runs this program as its function; see ServeLambda. It has only one function, so only the latest destination is usable.
type lambda struct {
	*host
	relay relay
}

func (l *lambda) Start(ctx context.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	err = l.run(ctx, l.listening, "env", lambdaFileVariable+"="+l.path("events"), program("aws-lambda-rie"), "--log-level", "error",
		"--runtime-interface-emulator-address", l.addr(1), "--runtime-api-address", l.addr(2), self)
	if err != nil {
		return err
	}
	return l.relay.listen(l.addr(0), l.addr(1))
}

func (l *lambda) Crash() {
	l.relay.close()
	l.host.Crash()
}

func (l *lambda) Close() {
	l.Crash()
	l.host.Close()
}

func (l *lambda) Create(context.Context, string) (Destination, error) {
	read := func(context.Context) (bodies [][]byte, err error) {
		text, err := os.ReadFile(l.path("events"))
		for line := range bytes.Lines(text) {
			if body, complete := bytes.CutSuffix(line, []byte("\n")); complete {
				bodies = append(bodies, body)
			}
		}
		return bodies, err
	}
	return Destination{l.awsTarget("lambda://function"), read}, os.WriteFile(l.path("events"), nil, 0o600)
}

// ServeLambda runs the function and exits if the Lambda emulator started this process. Otherwise it returns immediately. A program
// that starts the lambda backend must call it first.
func ServeLambda() {
	events := os.Getenv(lambdaFileVariable)
	if events == "" {
		return
	}
	fmt.Fprintln(os.Stderr, serveLambda(events, "http://"+os.Getenv("AWS_LAMBDA_RUNTIME_API")+"/2018-06-01/runtime/invocation/"))
	os.Exit(1)
}

func serveLambda(events, api string) error {
	file, err := os.OpenFile(events, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	client := &http.Client{Transport: &http.Transport{}}
	for {
		next, err := client.Get(api + "next")
		if err != nil {
			return err
		}
		event, err := io.ReadAll(next.Body)
		next.Body.Close()
		if err == nil {
			_, err = file.Write(append(event, '\n'))
		}
		if err != nil {
			return err
		}
		verdict := `{"action":"accept"}`
		if bytes.Contains(event, []byte(LambdaRejects)) {
			verdict = `{"action":"reject","reason":"` + LambdaRejects + `"}`
		}
		done, err := client.Post(api+next.Header.Get("Lambda-Runtime-Aws-Request-Id")+"/response", "application/json", strings.NewReader(verdict))
		if err != nil {
			return err
		}
		io.Copy(io.Discard, done.Body)
		done.Body.Close()
	}
}
