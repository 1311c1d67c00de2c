package pusher

import (
	"net/http/httptest"
	"testing"

	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

// The dialect's behavior is tested against whole clusters, by the TestPusher functions of the conformance package.

func TestAblyClientsKeepEveryPath(t *testing.T) {
	for path, want := range map[string]bool{
		"/app/k?protocol=7": true, "/ws/app/k/?protocol=5": true, "/app/k": true,
		"/": false, "/app/": false, "/myapp/k?protocol=7": false, "/app/k?key=a.b:c": false, "/app/k?access_token=t": false,
	} {
		if got := Connects(httptest.NewRequest("GET", path, nil)); got != want {
			t.Errorf("Connects(%s) = %v", path, got)
		}
	}
}

func TestClientsReturnAfterTemporaryFailures(t *testing.T) {
	err := errcode.New(errcode.Disconnected).WithStatus(400)
	for _, c := range []struct {
		closure gateway.Closure
		want    int
	}{
		{gateway.Closure{Reason: gateway.CloseDrained, Err: err, Reconnect: true}, 4200},
		{gateway.Closure{Reason: gateway.CloseDrained, Err: err.WithStatus(503), Reconnect: true}, 4100},
		{gateway.Closure{Reason: gateway.CloseFenced, Err: err, Reconnect: true}, 4100},
		{gateway.Closure{Reason: gateway.CloseContinuity, Err: err, Reconnect: true}, 4100},
		{gateway.Closure{Reason: gateway.CloseOverflow, Err: err, Reconnect: true}, 4100},
		{gateway.Closure{Reason: gateway.CloseLimited, Err: err, Reconnect: true}, 4100},
		{gateway.Closure{Reason: gateway.CloseProtocol, Err: err}, 4100},
		{gateway.Closure{Reason: gateway.CloseLimited, Err: err}, 4004},
		{gateway.Closure{Reason: gateway.CloseOperator, Err: err}, 4009},
	} {
		if got := closeCode(c.closure); got != c.want {
			t.Errorf("%v (reconnect: %v) closes with %d, want %d", c.closure.Reason, c.closure.Reconnect, got, c.want)
		}
	}
}

func TestUnknownKeyIsTemporaryWhileTheNodeStarts(t *testing.T) {
	for starting, want := range map[bool]int{true: 4100, false: 4001} {
		d := &Dialect{Apps: &Apps{}, Starting: func() bool { return starting }}
		login := d.Open(httptest.NewRequest("GET", "/app/k?protocol=7", nil)).Login
		if got := closeCode(gateway.Closure{Reason: gateway.CloseRefused, Err: login.Err}); got != want {
			t.Errorf("starting: %v; the close code is %d, want %d", starting, got, want)
		}
	}
}
