// Command worker is a worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"innkeeper/packaging/libraries/go/backend"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := backend.Work(ctx, backend.WorkConfig{Group: "clock", Prefix: "clock:"}, clock); err != nil {
		log.Fatal(err)
	}
}

// clock runs while a channel is occupied. Replace it with your own job.
func clock(ctx context.Context, job *backend.Job) error {
	fmt.Println("started", job.Channel)
	defer fmt.Println("stopped", job.Channel)
	for range job.Every(ctx, time.Second) {
		if err := job.Publish("time", time.Now().Format(time.TimeOnly)); err != nil {
			return err // the job is started again after a backoff
		}
	}
	return nil
}
