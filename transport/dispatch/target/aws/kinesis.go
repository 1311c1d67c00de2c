package aws

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"innkeeper/transport/dispatch/target"
)

// Limits of PutRecords.
const (
	kinesisMaxRecords   = 500
	kinesisMaxKeyBytes  = 256
	kinesisRequestBytes = 5 << 20 // a larger record is sent alone, because a stream can be configured to accept it
	kinesisRecordBytes  = 1 << 20 // the default limit of a stream
)

// Kinesis fails single records when a shard is throttled. Repeating only those adds less load than repeating the batch.
const (
	kinesisAttempts = 4
	kinesisBackoff  = 100 * time.Millisecond
)

// Kinesis writes records to a data stream.
var Kinesis = target.Kind{
	Name: "Kinesis", Schemes: []string{"kinesis"}, MaxBatch: kinesisMaxRecords, Uses: []string{"aws", "routing_key"},
	Check: func(url string, s *target.Settings) (p target.Problems) {
		parseKinesis(url, s, &p)
		return p
	},
	Open: func(c target.Config) (target.Target, error) {
		var p target.Problems
		s := parseKinesis(c.URL, &c.Settings, &p)
		if err := p.Err(); err != nil {
			return nil, err
		}
		s.client = newClient(&c, "kinesis", kinesisErrors)
		return s, nil
	},
}

var kinesisErrors = map[string]target.Class{
	"Validation":      target.Refused,
	"KMSAccessDenied": target.Setup, "KMSNotFound": target.Setup, "KMSDisabled": target.Setup,
}

var streamName = regexp.MustCompile(`^(arn:[a-z-]+:kinesis:[a-z0-9-]+:\d{12}:stream/)?[A-Za-z0-9_.-]{1,128}$`)

func parseKinesis(text string, s *target.Settings, p *target.Problems) *stream {
	const example = "kinesis://STREAM"
	name, ok := parse(text, &s.AWS, example, p)
	if ok && !streamName.MatchString(name) {
		p.Add("url", "%q is not the name or ARN of a stream; it must look like %s", name, example)
	}
	if s.AWS.Async {
		p.Add("aws.async", "applies only to Lambda; remove it")
	}
	return &stream{name: name, key: target.RoutingKey(s, p)}
}

type stream struct {
	*client
	name string
	key  target.Template
}

// Send implements target.Target.
func (s *stream) Send(ctx context.Context, batch []target.Record) error {
	for _, round := range target.Rounds(batch) {
		for len(round) > 0 {
			n := requestLength(round)
			if err := s.putAll(ctx, round[:n]); err != nil {
				return err
			}
			round = round[n:]
		}
	}
	return nil
}

// requestLength returns how many records fit into the next request. A record that the stream may reject for its size is sent
// alone, because the error would not say which record it is about.
func requestLength(records []*target.Record) int {
	total := 0
	for i, r := range records {
		size := len(r.Body) + kinesisMaxKeyBytes
		if total += size; size > kinesisRecordBytes || total > kinesisRequestBytes || i == kinesisMaxRecords {
			return max(i, 1)
		}
	}
	return len(records)
}

func (s *stream) putAll(ctx context.Context, records []*target.Record) error {
	for attempt := 1; ; attempt++ {
		failed, err := s.put(ctx, records)
		if len(failed) == 0 || attempt == kinesisAttempts {
			if e, ok := errors.AsType[*target.Error](err); ok && e.Class == target.Refused && len(records[0].Body)+kinesisMaxKeyBytes > kinesisRecordBytes {
				e.Class = target.TooLarge
			}
			return target.Blame(err, records...)
		}
		select {
		case <-time.After(kinesisBackoff << (attempt - 1)):
			records = failed
		case <-ctx.Done():
			return err
		}
	}
}

// put makes one request. If the request succeeds but some records fail, it returns those along with the error.
func (s *stream) put(ctx context.Context, records []*target.Record) (failed []*target.Record, err error) {
	type entry struct {
		Data         []byte
		PartitionKey string
	}
	entries := make([]entry, len(records))
	for i, r := range records {
		key := s.key.Expand(r, nil)
		if key == "" || len(key) > kinesisMaxKeyBytes {
			key = target.Digest(key)
		}
		entries[i] = entry{r.Body, key}
		if r.Body == nil {
			entries[i].Data = []byte{} // nil would be encoded as null
		}
	}
	field := "StreamName"
	if strings.HasPrefix(s.name, "arn:") {
		field = "StreamARN"
	}
	var out struct {
		Records []struct{ ErrorCode, ErrorMessage string }
	}
	err = s.call(ctx, "1.1", "Kinesis_20131202.PutRecords", map[string]any{field: s.name, "Records": entries}, &out, func() (err error) {
		if len(out.Records) != len(records) {
			return target.Rejection(target.Retry, "200", nil, errors.New("kinesis did not confirm every record; check aws.endpoint"))
		}
		for i, result := range out.Records {
			records[i].Accepted = result.ErrorCode == ""
			if result.ErrorCode != "" {
				failed = append(failed, records[i])
				e := target.Rejection(target.Retry, "200 "+result.ErrorCode, nil, fmt.Errorf("kinesis rejected a record with %s: %s", result.ErrorCode, result.ErrorMessage))
				e.Throttled = throttles(result.ErrorCode)
				err = e
			}
		}
		return err
	})
	return failed, err
}
