package configfile

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"innkeeper/transport/centrifugo/settings"
)

const (
	stateRuleID = "centrifugo-state"
	maxLanes    = 256
	maxTimeout  = 30 * time.Second
)

// stateOptions are the channel options for the state events of Centrifugo PRO.
type stateOptions struct {
	Enabled   bool   `key:"state_proxy_enabled"`
	ProxyName string `key:"state_proxy_name" default:"default"`
}

// stateRules returns one channel.state rule for each proxy that receives state events.
func (c *conversion) stateRules(app *settings.Settings, srv *server) (rules []any) {
	namespaces := map[string][]string{} // by proxy name; "" stands for channels without a namespace
	if o := srv.Channel.WithoutNamespace; o.Enabled {
		namespaces[o.ProxyName] = []string{""}
	}
	for i, o := range srv.Channel.Namespaces {
		if o.Enabled {
			namespaces[o.ProxyName] = append(namespaces[o.ProxyName], app.Channel.Namespaces[i].Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(namespaces)) {
		id, key := stateRuleID, "channel.proxy.state"
		if name != settings.DefaultProxy {
			id, key = id+"-"+strings.ReplaceAll(name, ".", "_"), "proxies."+name
		}
		proxy := app.ProxyNamed(name, &srv.Channel.Proxy.State)
		if proxy == nil || proxy.Endpoint == "" {
			c.refuse(key+".endpoint", "is required, because a namespace has state_proxy_enabled")
			continue
		}
		target := c.stateTarget(key, proxy)
		if n := srv.channelState().NumPartitions; n > 0 {
			target["lanes"] = min(n, maxLanes)
		}
		rules = append(rules, map[string]any{"id": id, "source": "channel.state", "channels": c.channelPattern(&app.Channel, namespaces[name]), "target": target})
	}
	return rules
}

// channelPattern returns a regular expression that matches the channels of the namespaces, including the private ones.
func (c *conversion) channelPattern(channel *settings.Channel, namespaces []string) string {
	boundary := regexp.QuoteMeta(channel.NamespaceBoundary)
	quoted := make([]string, len(namespaces))
	for i, name := range namespaces {
		quoted[i] = regexp.QuoteMeta(name)
	}
	pattern := "^(?:" + regexp.QuoteMeta(channel.PrivatePrefix) + ")?(?:" + strings.Join(quoted, "|") + ")" + boundary
	if !slices.Contains(namespaces, "") {
		return pattern
	}
	if utf8.RuneCountInString(channel.NamespaceBoundary) > 1 {
		c.refuse("channel.without_namespace.state_proxy_enabled", "requires a channel.namespace_boundary of one character, not %q", channel.NamespaceBoundary)
	}
	return pattern + "|^[^" + boundary + "]*$"
}

func (c *conversion) stateTarget(key string, p *settings.Proxy) map[string]any {
	target := map[string]any{"url": p.Endpoint, "format": "centrifugo"}
	static, tls, tlsKey := p.HTTP.StaticHeaders, p.HTTP.TLS, key+".http.tls"
	headers := map[string]any{}
	if !p.IsHTTP() {
		static, tls, tlsKey = p.GRPC.StaticMetadata, p.GRPC.TLS, key+".grpc.tls"
		scheme := "grpc://"
		if tls.Enabled {
			scheme = "grpcs://"
		}
		target["url"] = scheme + strings.TrimPrefix(p.Endpoint, "grpc://")
		if p.GRPC.CredentialsKey != "" {
			headers[p.GRPC.CredentialsKey] = p.GRPC.CredentialsValue
		}
	}
	for name, value := range static {
		headers[name] = cmp.Or[any](headers[name], value)
	}
	if len(headers) > 0 {
		target["headers"] = headers
	}
	if p.Timeout != time.Second { // A rule's default is longer, which causes fewer repeated deliveries.
		target["timeout"] = min(p.Timeout, maxTimeout).String()
	}
	c.clientTLS(target, tlsKey, tls)
	return target
}

// clientTLS converts TLS options to the tls section of a target or an outbox.
func (c *conversion) clientTLS(to map[string]any, key string, tls settings.TLS) {
	if !tls.Enabled {
		return
	}
	c.pemFile(to, key+".cert_pem", "tls.cert_file", tls.CertPEM)
	c.pemFile(to, key+".key_pem", "tls.key_file", tls.KeyPEM)
	if tls.InsecureSkipVerify { // It overrides the remaining options.
		put(to, "tls.insecure_skip_verify", true)
		return
	}
	c.pemFile(to, key+".server_ca_pem", "tls.ca_file", tls.ServerCAPEM)
	if tls.ServerName != "" {
		put(to, "tls.server_name", tls.ServerName)
	}
}
