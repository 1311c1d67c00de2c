package node

import (
	"fmt"
	"maps"
	"net/http"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/rotation"
	"innkeeper/transport/egress"
	"innkeeper/transport/telemetry/tracing"
	"innkeeper/transport/web/httpclient"
)

// newTracer makes what sends traces to a collector; nil when tracing is off.
func (n *Node) newTracer(env func(string) string) (*tracing.Tracer, error) {
	c := &n.cfg.Tracing
	if !c.On() {
		if endpoint := env(config.TracingEndpointVariable); endpoint != "" {
			n.log.Info("tracing is off, although " + config.TracingEndpointVariable + " is set; turn it on with tracing.enabled: true")
		}
		return nil, nil
	}
	to, err := c.Resolve(env)
	if err != nil {
		return nil, err
	}
	if to.Disabled != "" {
		n.log.Info("tracing is turned off by an environment variable", "variable", to.Disabled)
		return nil, nil
	}
	dial := egress.Trusted(n.dialer.Dial)
	dialTLS, err := rotation.DialTLS(to.TLS, dial)
	if err != nil && to.TLS != config.TLS(c.TLS) {
		n.log.Warn("cannot use the OTEL_EXPORTER_OTLP_ variables for certificates; they are ignored", "err", err)
		dialTLS, err = rotation.DialTLS(config.TLS(c.TLS), dial)
	}
	if err != nil {
		return nil, fmt.Errorf("tracing.tls.%w", err)
	}
	resource := map[string]string{
		"service.version": n.release(), "service.instance.id": n.disk.NodeID(), "host.name": n.name(),
	}
	maps.Copy(resource, to.Attributes)
	resource["service.name"] = to.Service
	log := n.log.With("node", n.disk.NodeID())
	log.Info("tracing is on", "collector", to.Host(), "sample", to.Sample)
	return tracing.New(tracing.Config{
		URL: to.URL, Headers: to.Headers, Sample: to.Sample, Resource: resource, Logger: log,
		IgnoreCaller: to.IgnoreCaller, Gzip: to.Gzip, QueueSize: to.QueueSize, BatchSize: to.BatchSize,
		BatchDelay: to.BatchDelay, BatchTimeout: to.BatchTimeout, RequestTimeout: to.RequestTimeout,
		Client: &http.Client{
			Transport:     httpclient.NewTransport(httpclient.Options{Dial: httpclient.TCP(dial), DialTLS: dialTLS, IdleConns: 1}),
			CheckRedirect: httpclient.NoRedirects,
		},
	}), nil
}
