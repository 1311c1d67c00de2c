package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	grpccodes "google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/anypb"

	"innkeeper/transport/centrifugo/codes"
	"innkeeper/transport/centrifugo/pbstruct"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/exchange"
	"innkeeper/transport/limits/inflight"
)

const grpcPackage = "centrifugal.centrifugo.api"

// grpcStatuses are the status codes of errors in transport error mode. All others are Internal.
var grpcStatuses = map[uint32]grpccodes.Code{
	codes.UnknownChannel.Code:        grpccodes.NotFound,
	codes.PermissionDenied.Code:      grpccodes.PermissionDenied,
	codes.MethodNotFound.Code:        grpccodes.NotFound,
	codes.LimitExceeded.Code:         grpccodes.InvalidArgument,
	codes.BadRequest.Code:            grpccodes.InvalidArgument,
	codes.NotAvailable.Code:          grpccodes.InvalidArgument,
	codes.TooManyRequests.Code:       grpccodes.ResourceExhausted,
	codes.UnrecoverablePosition.Code: grpccodes.OutOfRange,
}

// HasGRPCKey reports whether key is the app's key for the gRPC API.
func (a *App) HasGRPCKey(key string) bool {
	return a.Settings.GRPCAPI.Enabled && eitherKey(a.Settings.GRPCAPI.Key, a.Settings.GRPCAPI.PreviousKey, key)
}

// GRPCAuthenticator returns the app for a request's address, authority and API key, or nil. An error means that the caller should retry.
type GRPCAuthenticator func(remote, authority, key string) (*App, *errcode.Error)

// NewGRPCServer returns a server for the gRPC API.
func NewGRPCServer(authenticate GRPCAuthenticator, options ...grpc.ServerOption) *grpc.Server {
	service := grpc.ServiceDesc{ServiceName: grpcPackage + ".CentrifugoApi"}
	add := func(name string, serve func(context.Context, scope, func(any) error) (any, error)) {
		// As a stream, the handler runs before the request is read, so that unauthenticated callers cannot make the node buffer it.
		service.Streams = append(service.Streams, grpc.StreamDesc{StreamName: name, Handler: func(_ any, stream grpc.ServerStream) error {
			ctx := stream.Context()
			key, _ := strings.CutPrefix(metadataValue(ctx, "authorization"), "apikey ")
			caller, _ := peer.FromContext(ctx) // a server always sets it
			app, refusal := authenticate(caller.Addr.String(), metadataValue(ctx, ":authority"), key)
			switch {
			case refusal != nil && refusal.Code == errcode.RateSystem:
				return status.Error(grpccodes.ResourceExhausted, refusal.Message)
			case refusal != nil:
				return status.Error(grpccodes.Unavailable, refusal.Error())
			case app == nil:
				return status.Error(grpccodes.Unauthenticated, "unauthenticated")
			}
			ctx, end := app.Inflight.Begin(exchange.WithGrant(ctx, app))
			defer end()
			answer, err := serve(ctx, scope{App: app}, func(request any) error {
				err := stream.RecvMsg(request)
				if err == nil && app.Check() != nil {
					return status.Error(grpccodes.Unauthenticated, revokedMeanwhile)
				}
				return err
			})
			if err != nil {
				return err
			}
			return stream.SendMsg(answer)
		}})
	}
	add("Batch", serveGRPCBatch)
	for i := range methods {
		add(methods[i].rpc, methods[i].serveGRPC)
	}
	server := grpc.NewServer(append(options, grpc.ForceServerCodec(pbstruct.Codec{}), grpc.MaxRecvMsgSize(MaxRequestSize), grpc.WaitForHandlers(true))...)
	server.RegisterService(&service, nil)
	return server
}

func metadataValue(ctx context.Context, key string) string {
	if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
		return values[0]
	}
	return ""
}

func (m *method) serveGRPC(ctx context.Context, s scope, receive func(any) error) (any, error) {
	raw, err := receiveRaw(ctx, s, receive)
	if err != nil {
		return nil, err
	}
	run, err := m.decode(protobufDecoder(raw))
	if err != nil {
		return nil, errUndecodable(err)
	}
	answer := run(ctx, s)
	if e := answer.Error; e != nil && (s.Settings.GRPCAPI.ErrorMode == "transport" || metadataValue(ctx, "x-centrifugo-error-mode") == "transport") {
		return nil, status.ErrorProto(&spb.Status{
			Code: int32(cmp.Or(grpcStatuses[e.Code], grpccodes.Internal)), Message: e.Message,
			Details: []*anypb.Any{{TypeUrl: "type.googleapis.com/" + grpcPackage + ".Error", Value: pbstruct.Marshal(e)}},
		})
	}
	return &answer, nil
}

// receiveRaw reads a request without decoding it, and charges it.
func receiveRaw(ctx context.Context, s scope, receive func(any) error) (raw pbstruct.Raw, err error) {
	arrived := chargeArrival(ctx, s.Inflight)
	err = receive(&raw)
	if arrived(len(raw)); err != nil {
		return nil, err
	}
	if refusal := inflight.Charge(ctx, len(raw)); refusal != nil {
		return nil, status.Error(grpccodes.Unavailable, refusal.Message)
	}
	return raw, nil
}

func protobufDecoder(message []byte) func(any) error {
	return func(request any) error { return pbstruct.Codec{}.Unmarshal(message, request) }
}

// serveGRPCBatch serves Batch. Each command and each reply is a message with one field, whose number identifies the method.
func serveGRPCBatch(ctx context.Context, s scope, receive func(any) error) (any, error) {
	raw, err := receiveRaw(ctx, s, receive)
	if err != nil {
		return nil, err
	}
	var request struct {
		Commands [][]byte `pb:"1"`
		Parallel bool     `pb:"2"`
	}
	if err := protobufDecoder(raw)(&request); errors.Is(err, pbstruct.ErrTooMany) {
		return nil, status.Error(grpccodes.InvalidArgument, errTooManyCommands.Error())
	} else if err != nil {
		return nil, errUndecodable(err)
	}
	commands := make([]command, len(request.Commands))
	for i, encoded := range request.Commands {
		number, typ, n := protowire.ConsumeTag(encoded)
		c := &commands[i]
		if c.method = findMethod(func(m *method) bool { return n > 0 && typ == protowire.BytesType && m.field == int(number) }); c.method == nil {
			continue
		}
		if c.params, n = protowire.ConsumeBytes(encoded[n:]); n < 0 {
			return nil, status.Errorf(grpccodes.InvalidArgument, "command %d: %v", i, protowire.ParseError(n))
		}
	}
	b := batch{commands: commands, parallel: request.Parallel, decoder: protobufDecoder, encode: func(i int, answer response) []byte {
		const repliesField, errorField = 1, 2
		number, content := errorField, any(answer.Error)
		if answer.Error == nil {
			number, content = commands[i].method.field, answer.Result
		}
		return embed(repliesField, embed(number, pbstruct.Marshal(content)))
	}}
	if err := b.validate(); err != nil {
		return nil, status.Error(grpccodes.InvalidArgument, err.Error())
	}
	return new(pbstruct.Raw(slices.Concat(b.run(ctx, s)...))), nil
}

// embed encodes a message as a field of another.
func embed(number int, message []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, protowire.Number(number), protowire.BytesType), message)
}

// errUndecodable is the status that gRPC itself returns when its codec fails.
func errUndecodable(err error) error {
	return status.Errorf(grpccodes.Internal, "grpc: failed to unmarshal the received message: %v", err)
}
