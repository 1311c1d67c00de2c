package backends

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"innkeeper/cmd/internal/testkit/process"
)

// rabbitMQ uses three ports: for AMQP, for Erlang's port mapper, and for Erlang's distribution.
type rabbitMQ struct {
	*host
	epmd   *process.Process
	latest atomic.Pointer[string] // the name of the last destination
	extra  string                 // further lines of its configuration
}

func (r *rabbitMQ) Start(ctx context.Context) (err error) {
	if r.epmd == nil { // otherwise Erlang starts one as a daemon
		if r.epmd, err = process.Start(r.path("epmd.log"), program("epmd"), "-address", "127.0.0.1", "-port", fmt.Sprint(r.ports[1])); err != nil {
			return err
		}
	}
	settings := fmt.Sprintf(`listeners.tcp = none
listeners.ssl.1 = %s
ssl_options.cacertfile = %s
ssl_options.certfile = %[2]s
ssl_options.keyfile = %s
ssl_options.verify = verify_none
ssl_handshake_timeout = 60000
handshake_timeout = 60000
default_user = %s
default_pass = %s
max_message_size = %d
log.console = true
`, r.addr(0), r.path("cert.pem"), r.path("key.pem"), user, password, BrokerMaxBytes)
	if err := errors.Join(os.WriteFile(r.path("rabbitmq.conf"), []byte(settings+r.extra), 0o600), os.WriteFile(r.path("env.conf"), nil, 0o600)); err != nil {
		return err
	}
	ready := func(context.Context) error { return r.with(r.bindLatest) }
	return r.run(ctx, ready, "env", "-C", r.dir, "HOME="+r.dir, "LC_ALL=C.UTF-8",
		"ERL_EPMD_ADDRESS=127.0.0.1", fmt.Sprint("ERL_EPMD_PORT=", r.ports[1]), fmt.Sprint("RABBITMQ_DIST_PORT=", r.ports[2]),
		"ERL_FLAGS=-start_epmd false -kernel inet_dist_use_interface {127,0,0,1} +S 2 +sbwt none +sbwtdcpu none +sbwtdio none",
		"RUNNING_UNDER_SYSTEMD=true", // makes the script exec the server, so that signals reach it
		"RABBITMQ_NODENAME=rabbit@localhost", "RABBITMQ_CONFIG_FILE="+r.path("rabbitmq.conf"), "RABBITMQ_CONF_ENV_FILE="+r.path("env.conf"),
		"RABBITMQ_ADVANCED_CONFIG_FILE="+r.path("advanced.config"), "RABBITMQ_ENABLED_PLUGINS_FILE="+r.path("plugins"),
		"RABBITMQ_MNESIA_BASE="+r.path("data"), "RABBITMQ_LOG_BASE="+r.path("logs"), program("rabbitmq-server"))
}

// bindLatest repeats the last binding, which RabbitMQ can lose if it is killed soon afterwards.
func (r *rabbitMQ) bindLatest(channel *amqp.Channel) error {
	name := r.latest.Load()
	if name == nil {
		return nil
	}
	return channel.QueueBind(*name, "events.*", *name, false, nil)
}

func (r *rabbitMQ) Close() {
	r.Crash()
	if r.epmd != nil {
		r.epmd.Stop()
	}
	r.host.Close()
}

func (r *rabbitMQ) with(do func(*amqp.Channel) error) error {
	conn, err := amqp.DialConfig("amqps://"+r.addr(0), amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: password}}, TLSClientConfig: r.trust.Clone(),
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	return do(channel)
}

// Create binds a durable queue to a topic exchange with the pattern "events.*", so a channel name that became more than one word
// is not routed.
func (r *rabbitMQ) Create(_ context.Context, name string) (Destination, error) {
	r.latest.Store(&name)
	d := Destination{Target: r.target("amqps://" + r.addr(0))}
	d.Target.AMQP.Exchange, d.Target.RoutingKey = name, "events.#{channelName}"
	// Messages are never acknowledged, so each Read sees the whole queue and a crash cannot cause redeliveries.
	d.Read = func(ctx context.Context) (bodies [][]byte, err error) {
		err = r.with(func(channel *amqp.Channel) error {
			queue, err := channel.QueueDeclarePassive(name, true, false, false, false, nil)
			if err != nil {
				return err
			}
			deliveries, err := channel.Consume(name, "", false, false, false, false, nil)
			for err == nil && len(bodies) < queue.Messages {
				select {
				case m, open := <-deliveries:
					if !open {
						return amqp.ErrClosed
					}
					bodies = append(bodies, m.Body)
				case <-ctx.Done():
					err = ctx.Err()
				}
			}
			return errors.Join(err, channel.Close())
		})
		return bodies, err
	}
	return d, r.with(func(channel *amqp.Channel) error {
		_, err := channel.QueueDeclare(name, true, false, false, false, nil)
		return errors.Join(err, channel.ExchangeDeclare(name, "topic", true, false, false, false, nil), channel.QueueBind(name, "events.*", name, false, nil))
	})
}
