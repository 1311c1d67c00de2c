package kinds

import (
	"net/http"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"

	"innkeeper/transport/dispatch/internal/failuretest"
	"innkeeper/transport/dispatch/target"
)

// exampleURLs has a URL for the first scheme of each kind.
var exampleURLs = map[string]string{
	"lambda": "lambda://function", "sqs": "sqs://123456789012/queue", "kinesis": "kinesis://stream", "kafka": "kafka://ADDRESS/topic",
	"nats": "nats://ADDRESS/subject", "amqp": "amqp://user:password@ADDRESS/", "postgres": "postgres://user@ADDRESS/database",
}

// meaning is all that the scheduler and the engines read from an error.
type meaning struct {
	class               target.Class
	unreachable         bool
	throttled, internal bool
}

// The errors that only a broker or a database can send are checked against real servers, by package backends.
func TestTargetsClassifyFailuresAlike(t *testing.T) {
	web, grpc := failuretest.HTTP, failuretest.GRPC
	protocols := []failuretest.Protocol{web, grpc}
	overHTTP := slices.Clone(protocols)
	for _, kind := range all {
		p := failuretest.Protocol{Name: kind.Name, URL: exampleURLs[kind.Schemes[0]], Open: kind.Open}
		protocols = append(protocols, p)
		if slices.Contains(kind.Uses, "aws") {
			overHTTP = append(overHTTP, p)
		}
	}
	each := func(server failuretest.Server, protocols ...failuretest.Protocol) (list []failuretest.Failure) {
		for _, p := range protocols {
			list = append(list, failuretest.Failure{Protocol: p, Server: server})
		}
		return list
	}
	status, code := failuretest.Status, failuretest.Code
	for _, c := range []struct {
		name     string
		failures []failuretest.Failure
		want     meaning
	}{
		{"the connection is refused", each(nil, protocols...), meaning{unreachable: true}},
		{"the connection breaks", each(failuretest.HangsUp, overHTTP...), meaning{}},
		{"a proxy has no backend", each(status(http.StatusBadGateway), overHTTP...), meaning{}},
		{"a gateway gives up", failuretest.GivingUp, meaning{}},
		{"a proxy limits the rate", each(status(http.StatusTooManyRequests), overHTTP...), meaning{throttled: true}},
		{"the server limits the rate", each(code(codes.ResourceExhausted, "quota"), grpc), meaning{throttled: true}},
		{"a proxy limits the size", each(status(http.StatusRequestEntityTooLarge), overHTTP...), meaning{class: target.TooLarge}},
		{"the server limits the size", slices.Concat(
			each(code(codes.ResourceExhausted, "grpc: received message larger than max (2000 vs. 1000)"), grpc),                       // Go, C++ and Node.js
			each(code(codes.ResourceExhausted, "gRPC message exceeds maximum size 1000: 2000"), grpc),                                 // Java
			each(code(codes.ResourceExhausted, "Received message exceeds the maximum configured message size."), grpc),                // .NET
			each(code(codes.ResourceExhausted, "message size 2000 is larger than configured readMaxBytes 1000"), grpc),                // Connect
			each(code(codes.OutOfRange, "Error, decoded message length too large: found 2000 bytes, the limit is: 1000 bytes"), grpc), // tonic
		), meaning{class: target.TooLarge}},
		{"the handler throws", failuretest.Throwing, meaning{class: target.Refused, internal: true}},
		{"the event is rejected", slices.Concat(
			each(status(http.StatusBadRequest), web, grpc),
			each(code(codes.InvalidArgument, "no such room"), grpc),
			each(code(codes.OutOfRange, "no such seat"), grpc),
			each(failuretest.Header(http.StatusBadRequest, "X-Amzn-Errortype", "InvalidRequestContentException"), failuretest.Lambda),
		), meaning{class: target.Refused}},
	} {
		for _, f := range c.failures {
			t.Run(c.name+"/"+f.Name, func(t *testing.T) {
				e := f.Send(t)
				if got := (meaning{e.Class, e.Stage == target.Connect, e.Throttled, e.Internal}); got != c.want {
					t.Errorf("%v: got %+v, want %+v", e, got, c.want)
				}
			})
		}
	}
}
