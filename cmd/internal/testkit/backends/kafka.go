package backends

import (
	"context"
	"crypto/tls"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const kafkaPartitions = 6

// kafka is three fake brokers in this process. They keep their data in files, but Crash is a clean shutdown.
type kafka struct {
	*host
	cluster *kfake.Cluster
}

func (k *kafka) Start(context.Context) error {
	cert, err := tls.LoadX509KeyPair(k.path("cert.pem"), k.path("key.pem"))
	if err != nil {
		return err
	}
	k.cluster, err = kfake.NewCluster(kfake.Ports(k.ports...), kfake.DataDir(k.path("data")), kfake.TLS(&tls.Config{Certificates: []tls.Certificate{cert}}),
		kfake.EnableSASL(), kfake.Superuser("PLAIN", user, password), kfake.Superuser("SCRAM-SHA-256", user, password), kfake.Superuser("SCRAM-SHA-512", user, password))
	return err
}

func (k *kafka) Crash() {
	if k.cluster != nil {
		k.cluster.Close()
		k.cluster = nil
	}
}

func (k *kafka) Close() {
	k.Crash()
	k.host.Close()
}

func (k *kafka) client(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(k.addr(0)), kgo.DialTLSConfig(k.trust), kgo.DisableClientMetrics(),
		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))...)
}

func (k *kafka) Create(ctx context.Context, name string) (Destination, error) {
	d := Destination{Target: k.target("kafkas://" + k.addr(0) + "," + k.addr(1) + "/" + name)}
	d.Target.Kafka.SASL = "scram-sha-512"
	d.Read = func(ctx context.Context) ([][]byte, error) { return k.read(ctx, name) }
	client, err := k.client()
	if err != nil {
		return d, err
	}
	defer client.Close()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: kafkaPartitions, ReplicationFactor: 3}}
	req.Topics[0].Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "max.message.bytes", Value: new(strconv.Itoa(BrokerMaxBytes))}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return d, err
	}
	return d, kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (k *kafka) read(ctx context.Context, topic string) (bodies [][]byte, err error) {
	total := 0
	for _, partition := range k.cluster.PartitionInfos(topic) {
		total += int(partition.HighWatermark)
	}
	client, err := k.client(kgo.ConsumeTopics(topic))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for len(bodies) < total {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		fetches.EachRecord(func(r *kgo.Record) { bodies = append(bodies, r.Value) })
	}
	return bodies, nil
}
