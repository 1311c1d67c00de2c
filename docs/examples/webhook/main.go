// Command webhook starts a clock when a channel is occupied, and stops it when the channel is vacated.
//
// Its clocks end with the process. For jobs that must survive a restart, use a worker group, as the worker example does.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"innkeeper/packaging/libraries/go/backend"
)

// clocks maps each occupied channel to the function that stops its clock. Different channels are handled concurrently.
var clocks sync.Map

func main() {
	receiver, err := backend.Receive(backend.ReceiveConfig{Secrets: []string{os.Getenv("WEBHOOK_SECRET")}}, handle)
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	server := &http.Server{Handler: receiver, ReadTimeout: time.Minute}
	log.Fatal(server.Serve(listener))
}

func handle(_ context.Context, event backend.Event) error {
	switch stop, running := clocks.Load(event.Channel); {
	case event.Type == "occupied" && !running:
		ctx, cancel := context.WithCancel(context.Background())
		clocks.Store(event.Channel, cancel)
		go clock(ctx, event.Channel)
		fmt.Println("started", event.Channel)
	case event.Type == "vacated" && running:
		clocks.Delete(event.Channel)
		stop.(context.CancelFunc)()
		fmt.Println("stopped", event.Channel)
	}
	return nil
}

// clock runs until ctx ends. Replace it with your own job.
func clock(ctx context.Context, channel string) {
	for ctx.Err() == nil {
		if err := publishTime(ctx, channel); err != nil && ctx.Err() == nil {
			log.Print(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

func publishTime(ctx context.Context, channel string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	body := fmt.Sprintf(`{"name":"time","data":%q}`, time.Now().Format(time.TimeOnly))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("BROKER_URL")+"/channels/"+url.PathEscape(channel)+"/messages", strings.NewReader(body))
	if err != nil {
		return err
	}
	name, secret, _ := strings.Cut(os.Getenv("BROKER_KEY"), ":")
	request.SetBasicAuth(name, secret)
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
