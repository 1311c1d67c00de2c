package amqp

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"innkeeper/transport/dispatch/target"
)

func TestMessagesArePersistent(t *testing.T) {
	if m := message(&target.Config{}, &target.Record{Channel: "a"}); m.DeliveryMode != amqp.Persistent {
		t.Errorf("the delivery mode is %d, want %d", m.DeliveryMode, amqp.Persistent)
	}
}

func TestChannelIsOneWordOfTheRoutingKey(t *testing.T) {
	key, err := target.ParseTemplate("events.#{channelName}")
	if err != nil {
		t.Fatal(err)
	}
	e := &exchange{key: key}
	if got, want := e.routingKey(&target.Record{Channel: "a.b"}), "events.a%2Eb"; got != want {
		t.Errorf("the routing key is %q, want %q", got, want)
	}
}
