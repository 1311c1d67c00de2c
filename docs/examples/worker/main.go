// Command worker is a worker of the group "clock". Start it several times: each occupied channel is assigned to one of the copies.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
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
	for {
		if err := publishTime(ctx, job); err != nil && ctx.Err() == nil {
			return err // the job is restarted, through another node if this one has failed
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
}

func publishTime(ctx context.Context, job *backend.Job) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	body := fmt.Sprintf(`{"name":"time","data":%q}`, time.Now().Format(time.TimeOnly))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, job.URL+"/channels/"+url.PathEscape(job.Channel)+"/messages", strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+job.Token)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		return fmt.Errorf("the publish was refused with status %s", response.Status)
	}
	return nil
}
