//go:build integration

package backends

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/targettest"
)

// This file gives a destination a fault. RabbitMQ, NATS and PostgreSQL are configured to have it. The emulators cannot be, so a filter in
// front of them responds as the service would.

func ofDeletedRoom(body []byte) bool { return bytes.Contains(body, []byte("deleted")) }

// refuser returns a filter for requests or records. Apart from rejections, it refuses two of every five.
func refuser(f fault) func(bodies ...[]byte) bool {
	var calls atomic.Int64
	return func(bodies ...[]byte) bool {
		if f == rejections {
			return slices.ContainsFunc(bodies, ofDeletedRoom)
		}
		return calls.Add(1)%5 < 2
	}
}

// capacity is how many records a broker accepts between two reads. With the smaller one, no batch of the live rooms fits.
var capacity = map[fault]int64{throttling: 30, partial: 3}

func silentAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0") // the kernel completes the handshakes
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

func (r *receiver) setFilter(name string, filter func([][]byte) int) { r.filters.Store(name, filter) }

func injectReceiver(_ *testing.T, s Server, d *Destination, f fault) {
	type filtering interface {
		setFilter(string, func([][]byte) int)
	}
	refuses, status := refuser(f), map[fault]int{rejections: http.StatusNotFound, throttling: http.StatusTooManyRequests}[f]
	s.(filtering).setFilter(d.Target.Headers[DestinationHeader], func(bodies [][]byte) int {
		if refuses(bodies...) {
			return status
		}
		return 0
	})
}

// awsFilter refuses requests or single records, and passes the others to an emulator.
type awsFilter struct {
	fault    fault
	refuses  func(...[]byte) bool
	upstream string
	relay    relay
	shard    atomic.Int64 // records that were sent to the throttled shard
}

func injectAWS(t *testing.T, _ Server, d *Destination, f fault) {
	front := httptest.NewServer(&awsFilter{fault: f, refuses: refuser(f), upstream: strings.TrimPrefix(d.Target.AWS.Endpoint, "http://")})
	t.Cleanup(front.Close)
	d.Target.AWS.Endpoint = front.URL
}

// awsBatch is a request to SQS or Kinesis.
type awsBatch struct {
	QueueURL         string           `json:"QueueUrl,omitempty"`
	StreamName       string           `json:",omitempty"`
	Entries, Records []map[string]any `json:",omitempty"`
}

func (a *awsFilter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	var batch awsBatch
	if json.Unmarshal(body, &batch) != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	if name := a.requestError(&batch, body); name != "" {
		http.Error(w, `{"__type":"`+name+`","message":"refused"}`, http.StatusBadRequest)
		return
	}
	results := a.removeRefused(&batch)
	if len(results) > 0 {
		body, _ = json.Marshal(batch)
	}
	if len(results) == 0 || len(batch.Entries)+len(batch.Records) > 0 {
		if resp, _, err := a.relay.forward(r.Context(), a.upstream+r.RequestURI, r.Header, body); err != nil || resp.StatusCode != http.StatusOK {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
	}
	json.NewEncoder(w).Encode(results)
}

func (a *awsFilter) requestError(batch *awsBatch, body []byte) string {
	bodies := [][]byte{body}
	for _, r := range batch.Records {
		data, _ := base64.StdEncoding.DecodeString(r["Data"].(string))
		bodies = append(bodies, data)
	}
	switch {
	case a.fault == partial, a.fault == rejections && batch.Entries != nil, !a.refuses(bodies...):
		return ""
	case a.fault == throttling:
		return "ThrottlingException"
	case batch.Records != nil:
		return "ValidationException"
	}
	return "InvalidRequestContentException"
}

// removeRefused returns the response to a batch, and leaves only the accepted records in it.
func (a *awsFilter) removeRefused(batch *awsBatch) map[string][]any {
	results := map[string][]any{}
	batch.Entries = slices.DeleteFunc(batch.Entries, func(e map[string]any) bool {
		if a.fault == throttling || !a.refuses([]byte(e["MessageBody"].(string))) {
			results["Successful"] = append(results["Successful"], map[string]any{"Id": e["Id"]})
			return false
		}
		code := map[fault]string{rejections: "InvalidMessageContents", partial: "RequestThrottled"}[a.fault]
		results["Failed"] = append(results["Failed"], map[string]any{"Id": e["Id"], "Code": code, "SenderFault": true})
		return true
	})
	batch.Records = slices.DeleteFunc(batch.Records, func(r map[string]any) bool {
		result := map[string]any{}
		if a.fault == partial && r["PartitionKey"] == "live1" && a.shard.Add(1) <= 40 { // longer than the target's own retries
			result["ErrorCode"] = "ProvisionedThroughputExceededException"
		}
		results["Records"] = append(results["Records"], result)
		return len(result) > 0
	})
	return results
}

// injectKafka fails the requests to one broker, so the others accept their part of a batch. It can find a channel only without compression.
func injectKafka(t *testing.T, s Server, d *Destination, f fault) {
	d.Target.Kafka.Compression = "none"
	cluster, ctx := s.(*kafka).cluster, t.Context()
	var refused atomic.Int64
	cluster.ControlKey(kmsg.Produce.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		body, code := req.AppendTo(nil), kerr.ThrottlingQuotaExceeded.Code
		switch {
		case ctx.Err() != nil:
			return nil, nil, false
		case f == rejections && ofDeletedRoom(body):
			code = kerr.InvalidRecord.Code
		case f == throttling && refused.Add(1) <= 250: // longer than the client's own retries
		case f == partial && bytes.Contains(body, []byte("live1")) && refused.Add(1) <= 40:
		default:
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		for _, topic := range req.(*kmsg.ProduceRequest).Topics {
			failed := kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
			for _, p := range topic.Partitions {
				result := kmsg.NewProduceResponseTopicPartition()
				result.Partition, result.ErrorCode = p.Partition, code
				failed.Partitions = append(failed.Partitions, result)
			}
			resp.Topics = append(resp.Topics, failed)
		}
		return resp, nil, true
	})
}

func injectJetStream(t *testing.T, s Server, d *Destination, f fault) {
	name, read := path.Base(d.Target.URL), d.Read
	limit := func(ctx context.Context) error {
		return s.(*jetStream).with(func(js jetstream.JetStream) error {
			stream, err := js.Stream(ctx, name)
			if err != nil {
				return err
			}
			c := stream.CachedInfo().Config
			if f == rejections {
				c.MaxMsgSize = 1000 // see deletedPrefix
			} else {
				c.Discard, c.MaxMsgs = jetstream.DiscardNew, int64(stream.CachedInfo().State.Msgs)+capacity[f]
			}
			_, err = js.UpdateStream(ctx, c)
			return err
		})
	}
	if err := limit(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.Read = func(ctx context.Context) ([][]byte, error) {
		bodies, err := read(ctx)
		return bodies, errors.Join(err, limit(ctx))
	}
}

// injectAMQP replaces the queue with one that is bound only to the live rooms, or that has a maximum length.
func injectAMQP(t *testing.T, s Server, d *Destination, f fault) {
	broker, name := s.(*rabbitMQ), d.Target.AMQP.Exchange
	keys, limits := []string{"*"}, amqp.Table{"x-max-length": capacity[f], "x-overflow": "reject-publish"}
	if f == rejections {
		keys, limits = []string{target.Token("")}, nil
		for i := range liveRooms {
			keys = append(keys, fmt.Sprint("live", i))
		}
	}
	err := broker.with(func(channel *amqp.Channel) error {
		if _, err := channel.QueueDelete(name, false, false, false); err != nil {
			return err
		}
		_, err := channel.QueueDeclare(name, true, false, false, false, limits)
		for _, key := range keys {
			err = errors.Join(err, channel.QueueBind(name, "events."+key, name, false, nil))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	d.Read = accumulate(func(context.Context) (bodies [][]byte, err error) {
		err = broker.with(func(channel *amqp.Channel) error {
			for {
				m, found, err := channel.Get(name, true)
				if !found {
					return err
				}
				bodies = append(bodies, m.Body)
			}
		})
		return bodies, err
	})
}

func injectPostgres(t *testing.T, s Server, d *Destination, f fault) {
	if err := direct(t, *d).Open(t).Send(t.Context(), []target.Record{targettest.Event{Channel: "creates the table"}.Record()}); err != nil {
		t.Fatal(err)
	}
	sql := `ALTER TABLE $events ADD CHECK (channel NOT LIKE 'deleted%')`
	if f == throttling {
		sql = `CREATE SEQUENCE $events_calls;
			CREATE FUNCTION $events_limit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				IF nextval('$events_calls') % 5 < 2 THEN RAISE insufficient_resources; END IF; RETURN NULL;
			END $$;
			CREATE TRIGGER throttle BEFORE INSERT ON $events EXECUTE FUNCTION $events_limit()`
	}
	if _, err := s.(*Postgres).Query(t.Context(), strings.ReplaceAll(sql, "$events", d.Target.Postgres.Table)); err != nil {
		t.Fatal(err)
	}
}
