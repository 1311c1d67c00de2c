package backends

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"innkeeper/cmd/node/config"
)

// ReceiverMaxBytes is the limit of the HTTP and gRPC receivers on requests.
const ReceiverMaxBytes = 2 << 20

// DestinationHeader selects the destination in the HTTP and gRPC receivers.
const DestinationHeader = "destination"

// receiver is what the HTTP and gRPC servers share. They run in this process, so Crash closes only their connections.
type receiver struct {
	*host
	stop    func()
	serving sync.WaitGroup
	filters sync.Map // by destination, a func([][]byte) int that returns the HTTP status of a refusal, or 0

	mu     sync.Mutex
	bodies map[string][][]byte // by destination
}

func (r *receiver) listen() (net.Listener, *tls.Config, error) {
	cert, err := tls.LoadX509KeyPair(r.path("cert.pem"), r.path("key.pem"))
	if err != nil {
		return nil, nil, err
	}
	listener, err := net.Listen("tcp", r.addr(0))
	return listener, &tls.Config{Certificates: []tls.Certificate{cert}}, err
}

func (r *receiver) Crash() {
	if r.stop != nil {
		r.stop()
		r.serving.Wait()
	}
}

func (r *receiver) Close() {
	r.Crash()
	r.host.Close()
}

func (r *receiver) create(scheme, name string) Destination {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bodies == nil {
		r.bodies = map[string][][]byte{}
	}
	r.bodies[name] = nil
	return Destination{
		Target: config.Target{
			URL: scheme + "://" + r.addr(0), Format: "innkeeper", TLS: config.TLS{CAFile: r.path("cert.pem")},
			Headers: map[string]string{"authorization": password, DestinationHeader: name},
		},
		Read: func(context.Context) ([][]byte, error) {
			r.mu.Lock()
			defer r.mu.Unlock()
			return slices.Clone(r.bodies[name]), nil
		},
	}
}

// refusal returns the HTTP status with which a destination's filter refuses a request, or 0.
func (r *receiver) refusal(name string, bodies [][]byte) int {
	if filter, ok := r.filters.Load(name); ok {
		return filter.(func([][]byte) int)(bodies)
	}
	return 0
}

// store reports whether the destination exists.
func (r *receiver) store(name string, bodies [][]byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before, exists := r.bodies[name]
	if exists {
		r.bodies[name] = append(before, bodies...)
	}
	return exists
}

type httpReceiver struct{ receiver }

func (h *httpReceiver) Start(context.Context) error {
	listener, secure, err := h.listen()
	if err != nil {
		return err
	}
	server := &http.Server{Handler: h, ErrorLog: log.New(io.Discard, "", 0)} // tests cause failed handshakes
	h.stop = func() { server.Close() }
	h.serving.Go(func() { server.Serve(tls.NewListener(listener, secure)) })
	return nil
}

func (h *httpReceiver) Create(_ context.Context, name string) (Destination, error) {
	return h.create("https", name), nil
}

// ServeHTTP stores the elements of a batch in the innkeeper format, and any other body as it is.
func (h *httpReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return
	}
	bodies := [][]byte{body}
	var batch struct{ Events []json.RawMessage }
	if json.Unmarshal(body, &batch) == nil && batch.Events != nil {
		bodies = nil
		for _, event := range batch.Events {
			bodies = append(bodies, event)
		}
	}
	refusal := h.refusal(req.Header.Get(DestinationHeader), bodies)
	switch given := req.Header.Get("Authorization"); {
	case given != password:
		http.Error(w, "unknown credentials "+given, http.StatusUnauthorized)
	case len(body) > ReceiverMaxBytes:
		w.WriteHeader(http.StatusRequestEntityTooLarge)
	case refusal != 0:
		w.WriteHeader(refusal)
	case !h.store(req.Header.Get(DestinationHeader), bodies):
		w.WriteHeader(http.StatusGone)
	}
}

// grpcReceiver implements docs/reference/events.proto. The SDK tests check the target against that file itself.
type grpcReceiver struct{ receiver }

func (g *grpcReceiver) Start(context.Context) error {
	listener, secure, err := g.listen()
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(secure)), grpc.MaxRecvMsgSize(ReceiverMaxBytes))
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "innkeeper.events.v1.EventReceiver", Methods: []grpc.MethodDesc{{MethodName: "Deliver", Handler: g.deliver}},
	}, nil)
	g.stop = server.Stop
	g.serving.Go(func() { server.Serve(listener) })
	return nil
}

func (g *grpcReceiver) Create(_ context.Context, name string) (Destination, error) {
	return g.create("grpcs", name), nil
}

func (g *grpcReceiver) deliver(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	const eventsField, bodyField = 4, 7
	var request emptypb.Empty
	if err := decode(&request); err != nil {
		return nil, err
	}
	var bodies [][]byte
	for _, event := range fieldValues(request.ProtoReflect().GetUnknown(), eventsField) {
		bodies = append(bodies, fieldValues(event, bodyField)...)
	}
	header := func(name string) string { return append(metadata.ValueFromIncomingContext(ctx, name), "")[0] }
	refusal := g.refusal(header(DestinationHeader), bodies)
	switch given := header("authorization"); {
	case given != password:
		return nil, status.Error(codes.Unauthenticated, "unknown credentials "+given)
	case refusal == http.StatusTooManyRequests:
		return nil, status.Error(codes.ResourceExhausted, "rate limit exceeded")
	case refusal != 0:
		return nil, status.Error(codes.NotFound, "unknown room")
	case !g.store(header(DestinationHeader), bodies):
		return nil, status.Error(codes.Unimplemented, "unknown destination")
	}
	return &emptypb.Empty{}, nil
}

// fieldValues returns the values of one length-delimited field of a protobuf message.
func fieldValues(message []byte, field protowire.Number) (values [][]byte) {
	for len(message) > 0 {
		number, _, size := protowire.ConsumeField(message)
		if size < 0 {
			break
		}
		if number == field {
			value, _ := protowire.ConsumeBytes(message[protowire.SizeTag(number):])
			values = append(values, value)
		}
		message = message[size:]
	}
	return values
}
