package backends

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

type jetStream struct {
	*host
	authorization string      // the server's settings
	login         nats.Option // matches authorization
	clientCA      string      // if set, clients need a certificate from this file
}

func newJetStream(h *host) *jetStream {
	return &jetStream{host: h, authorization: fmt.Sprintf("authorization {user: %q, password: %q, timeout: 60}", user, password), login: nats.UserInfo(user, password)}
}

func (j *jetStream) Start(ctx context.Context) error {
	verify := ""
	if j.clientCA != "" {
		verify = fmt.Sprintf(", verify: true, ca_file: %q", j.clientCA)
	}
	settings := fmt.Sprintf("listen: %q\nmax_payload: %d\njetstream {store_dir: %q}\n%s\ntls {cert_file: %q, key_file: %q, timeout: 60%s}\n",
		j.addr(0), BrokerMaxBytes, j.path("data"), j.authorization, j.path("cert.pem"), j.path("key.pem"), verify)
	if err := os.WriteFile(j.path("nats.conf"), []byte(settings), 0o600); err != nil {
		return err
	}
	return j.run(ctx, func(ctx context.Context) error {
		return j.with(func(js jetstream.JetStream) error {
			_, err := js.AccountInfo(ctx)
			return err
		})
	}, program("nats-server"), "-c", j.path("nats.conf"))
}

func (j *jetStream) with(do func(jetstream.JetStream) error) error {
	conn, err := nats.Connect("nats://"+j.addr(0), j.login, nats.Secure(j.trust), nats.NoReconnect(), nats.Timeout(time.Minute))
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(time.Minute))
	if err != nil {
		return err
	}
	return do(js)
}

// Create makes a stream for NAME.*, so a channel name that became more than one token is not accepted.
func (j *jetStream) Create(ctx context.Context, name string) (Destination, error) {
	var position uint64
	read := accumulate(func(ctx context.Context) (bodies [][]byte, err error) {
		err = j.with(func(js jetstream.JetStream) error {
			consumer, err := js.CreateConsumer(ctx, name, jetstream.ConsumerConfig{
				DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: position + 1, AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: time.Minute,
			})
			if err != nil {
				return err
			}
			for pending := int(consumer.CachedInfo().NumPending); len(bodies) < pending && ctx.Err() == nil; {
				batch, err := consumer.Fetch(min(pending-len(bodies), 1000))
				if err != nil {
					return err
				}
				for m := range batch.Messages() {
					bodies, position = append(bodies, m.Data()), position+1
				}
				if err := batch.Error(); err != nil {
					return err
				}
			}
			return ctx.Err()
		})
		return bodies, err
	})
	return Destination{j.target("natss://" + j.addr(0) + "/" + name), read}, j.with(func(js jetstream.JetStream) error {
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".*"}, Storage: jetstream.FileStorage, Duplicates: time.Hour})
		return err
	})
}
