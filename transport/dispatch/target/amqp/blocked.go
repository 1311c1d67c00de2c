package amqp

import (
	"fmt"
	"sync"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"innkeeper/transport/dispatch/target"
)

// blockWatch follows RabbitMQ's connection.blocked notifications. They also arrive between requests, and the library waits until they are read.
type blockWatch struct {
	latest  atomic.Pointer[amqp.Blocking]
	stop    chan struct{}
	running sync.WaitGroup
}

func watchBlocks(conn *amqp.Connection) *blockWatch {
	w := &blockWatch{stop: make(chan struct{})}
	changes := conn.NotifyBlocked(make(chan amqp.Blocking, 1))
	w.running.Go(func() {
		for {
			select {
			case change, open := <-changes:
				if !open {
					return
				}
				w.latest.Store(&change)
			case <-w.stop:
				return
			}
		}
	})
	return w
}

// explain adds the broker's reason to the error of a request that got no response while the connection was blocked.
func (w *blockWatch) explain(err error) error {
	block := w.latest.Load()
	blocked := block != nil && block.Active
	if !blocked || target.StageOf(err) == target.Response {
		return err
	}
	return &target.Error{Stage: target.Broken, Err: err, Stalled: fmt.Sprintf("the broker blocks publishers (%s); clear its resource alarm", block.Reason)}
}

func (w *blockWatch) close() {
	close(w.stop)
	w.running.Wait()
}
