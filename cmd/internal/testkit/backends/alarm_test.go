//go:build integration

package backends

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"innkeeper/cmd/node/config"
)

var brokerAlarm = flag.Bool("broker-alarm", false, "start a separate RabbitMQ with a memory alarm")

func TestMemoryAlarmIsInTheStatus(t *testing.T) {
	if !*brokerAlarm {
		t.Skip("needs -broker-alarm")
	}
	broker := &rabbitMQ{host: must(newHost("amqp")), extra: "vm_memory_high_watermark.absolute = 1MB\n"}
	t.Cleanup(broker.Close)
	if err := broker.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	nodes := startCluster(t, 1, []config.Rule{{ID: "state", Source: "channel.state", Target: create(t, broker).Target}})
	c := connect(t, nodes)
	c.Lock()
	c.Attach("room", 0)
	c.Unlock()
	eventually(t, func() error {
		_, status := request(t, "GET", nodes[0].Admin+"/cluster?health=true", "")
		if !strings.Contains(status, "the broker blocks publishers (low on memory)") {
			return fmt.Errorf("the status lacks the broker's reason: %s", status)
		}
		return nil
	})
}
