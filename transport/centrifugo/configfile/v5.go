package configfile

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"innkeeper/transport/centrifugo/settings"
)

// v5Prefixes derive a flat v5 key from a v6 path. The first matching prefix applies.
var v5Prefixes = [][2]string{
	{"client.token.", "token_"},
	{"client.subscription_token.", "subscription_token_"},
	{"client.proxy.", "proxy_"},
	{"channel.proxy.", "proxy_"},
	{"rpc.proxy.", "proxy_rpc_"},
	{"channel.without_namespace.", ""},
	{"http_api.", "api_"},
	{"http_server.", ""},
}

// v5Renamed lists the v5 keys that v5Prefixes cannot derive.
var v5Renamed = map[string]string{
	"name":                                  "node.name",
	"allowed_origins":                       "client.allowed_origins",
	"ping_interval":                         "client.ping_interval",
	"pong_timeout":                          "client.pong_timeout",
	"allow_anonymous_connect_without_token": "client.allow_anonymous_connect_without_token",
	"disallow_anonymous_connection_tokens":  "client.disallow_anonymous_connection_tokens",
	"separate_subscription_token_config":    "client.subscription_token.enabled",
	"user_subscribe_to_personal":            "client.subscribe_to_user_personal_channel.enabled",
	"user_personal_channel_namespace":       "client.subscribe_to_user_personal_channel.personal_channel_namespace",
	"user_personal_single_connection":       "client.subscribe_to_user_personal_channel.single_connection",
	"namespaces":                            "channel.namespaces",
	"global_history_meta_ttl":               "channel.history_meta_ttl",
	"proxy_subscribe":                       "channel.without_namespace.subscribe_proxy_enabled",
	"proxy_publish":                         "channel.without_namespace.publish_proxy_enabled",
	"proxy_sub_refresh":                     "channel.without_namespace.sub_refresh_proxy_enabled",
	"state_events":                          "channel.without_namespace.state_proxy_enabled",
	"state_vacated_event_delay":             "channel.vacated_event_delay",
	"partitioned_presence_num_partitions":   "engine.redis.channel_state.num_partitions",
	"rpc_proxy_name":                        "rpc.without_namespace.proxy_name",
	"websocket_disable":                     "websocket.disabled",
	"api_disable":                           "http_api.disabled",
	"tls_cert":                              "http_server.tls.cert_pem",
	"tls_key":                               "http_server.tls.key_pem",
	"tls_client_ca":                         "http_server.tls.client_ca_pem",
	"grpc_api_tls_cert":                     "grpc_api.tls.cert_pem",
	"grpc_api_tls_key":                      "grpc_api.tls.key_pem",
	"grpc_api_tls_client_ca":                "grpc_api.tls.client_ca_pem",
}

// v5ProxyRenamed does the same for the options of a proxy. With the prefix proxy_, they apply to all default proxies.
var v5ProxyRenamed = map[string]string{
	"static_http_headers":         "http.static_headers",
	"http_status_code_transforms": "http.status_to_code_transforms",
	"grpc_cert_file":              "grpc.tls.server_ca_pem",
}

var (
	v5Keys      = deriveV5(known, v5Renamed)
	v5ProxyKeys = deriveV5(namedLists["proxies"], v5ProxyRenamed)

	// v5Switches have no v6 path, but decide how other keys are converted.
	v5Switches = []string{"granular_proxy_mode", "connect_proxy_name", "refresh_proxy_name", "grpc_api_tls_disable"}

	defaultProxies = []string{
		"client.proxy.connect", "client.proxy.refresh", "channel.proxy.subscribe", "channel.proxy.publish", "channel.proxy.sub_refresh",
		"channel.proxy.state", "rpc.proxy",
	}
)

// deriveV5 maps flat v5 keys to v6 paths. A switch such as sse.enabled was called sse.
func deriveV5(paths map[string]reflect.Type, renamed map[string]string) map[string]string {
	keys := map[string]string{}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		key := path
		if i := slices.IndexFunc(v5Prefixes, func(p [2]string) bool { return strings.HasPrefix(path, p[0]) }); i >= 0 {
			key = v5Prefixes[i][1] + path[len(v5Prefixes[i][0]):]
		}
		keys[toVariable.Replace(key)] = path
		keys[toVariable.Replace(strings.TrimSuffix(key, ".enabled"))] = path
	}
	maps.Copy(keys, renamed)
	return keys
}

// refuseV6Variables refuses the v6 variables next to a v5 file. Each version of Centrifugo ignores one of the two, and either may restrict access.
func (c *conversion) refuseV6Variables(env variables) {
	for _, path := range slices.Sorted(maps.Keys(known)) {
		if name := toVariable.Replace(path); env.values[name] != "" {
			c.refuse(variablePrefix+strings.ToUpper(name), "is a v6 variable, but the file has the flat keys of v5; use the names of one version in both")
		}
	}
}

// flatten joins the keys of nested objects with underscores, down to the keys that isLeaf accepts.
func flatten(prefix string, doc map[string]any, isLeaf func(string) bool, out map[string]any) map[string]any {
	for key, value := range doc {
		if section, ok := value.(map[string]any); ok && !isLeaf(prefix+key) {
			flatten(prefix+key+"_", section, isLeaf, out)
		} else {
			out[prefix+key] = value
		}
	}
	return out
}

func isHeaderMap(key string) bool { return strings.Contains(key, "static_") }

// fromV5 returns the v6 document for a v5 file and its variables.
func (c *conversion) fromV5(file map[string]any, env variables) map[string]any {
	c.dropV6Sections(file)
	flat := flatten("", file, isHeaderMap, map[string]any{})
	for _, name := range slices.Sorted(maps.Keys(env.values)) {
		t := known[v5Keys[name]]
		if option, ok := strings.CutPrefix(name, "proxy_"); ok && t == nil {
			t = namedLists["proxies"][v5ProxyKeys[option]]
		}
		if slices.Contains(v5Switches, name) {
			t = reflect.TypeFor[string]()
		}
		if t != nil {
			flat[name] = c.variableValue(name, env.values[name], t)
			delete(env.values, name)
		}
	}

	doc := map[string]any{}
	for _, key := range slices.Sorted(maps.Keys(flat)) {
		value := flat[key]
		option, common := strings.CutPrefix(key, "proxy_")
		switch {
		case v5Keys[key] != "":
			put(doc, v5Keys[key], value)
		case common && v5ProxyKeys[option] != "":
			for _, proxy := range defaultProxies {
				put(doc, proxy+"."+v5ProxyKeys[option], value)
			}
		case !slices.Contains(v5Switches, key):
			c.classify(key, key, value)
		}
	}
	for _, namespace := range objects(get(doc, "channel.namespaces")) {
		renameKeys(namespace, func(key string) string {
			if option, ok := strings.CutPrefix(v5Renamed[key], "channel.without_namespace."); ok {
				return option
			}
			return key
		})
	}
	for _, proxy := range objects(doc["proxies"]) {
		renameKeys(proxy, func(key string) string { return cmp.Or(v5ProxyKeys[key], key) })
	}
	for _, consumer := range objects(doc["consumers"]) {
		consumer["enabled"] = !isSet(consumer["disabled"])
	}
	enableV5Proxies(doc, flat)
	if !isSet(flat["grpc_api_tls"]) && !isSet(flat["grpc_api_tls_disable"]) && isSet(flat["tls"]) {
		put(doc, "grpc_api.tls", get(doc, "http_server.tls")) // In v5, the gRPC API inherits the TLS settings of the HTTP server.
	}
	return doc
}

func renameKeys(object map[string]any, rename func(string) string) {
	flat := flatten("", object, isHeaderMap, map[string]any{})
	clear(object)
	for _, key := range slices.Sorted(maps.Keys(flat)) {
		put(object, rename(key), flat[key])
	}
}

// enableV5Proxies sets the switches of v6. In v5, an endpoint enables a default proxy, and in granular mode a name enables a named one.
func enableV5Proxies(doc, flat map[string]any) {
	proxies := objects(doc["proxies"])
	for _, path := range defaultProxies {
		proxies = append(proxies, objects([]any{get(doc, path)})...)
	}
	for _, proxy := range proxies {
		if isSet(get(proxy, "grpc.tls.server_ca_pem")) {
			put(proxy, "grpc.tls.enabled", true)
		}
	}
	channelOptions := append(objects(get(doc, "channel.namespaces")), objects([]any{get(doc, "channel.without_namespace")})...)
	for _, options := range channelOptions {
		if events, ok := options["state_proxy_enabled"]; ok {
			options["state_proxy_enabled"] = isSet(events)
		}
		for _, kind := range []string{"subscribe", "publish", "sub_refresh"} {
			if isSet(options[kind+"_proxy_name"]) {
				options[kind+"_proxy_enabled"] = true
			}
		}
	}
	for _, options := range append(objects(get(doc, "rpc.namespaces")), objects([]any{get(doc, "rpc.without_namespace")})...) {
		if name, ok := options["rpc_proxy_name"]; ok {
			options["proxy_name"] = name
			delete(options, "rpc_proxy_name")
		}
		options["proxy_enabled"] = isSet(options["proxy_name"])
	}
	if isSet(get(doc, "rpc.proxy.endpoint")) && !isSet(flat["granular_proxy_mode"]) {
		// One proxy served all methods, including those with a colon. No method contains a NUL, so none has a namespace.
		put(doc, "rpc.without_namespace", map[string]any{"proxy_enabled": true, "proxy_name": settings.DefaultProxy})
		put(doc, "rpc.namespace_boundary", "\x00")
	}
	for _, kind := range []string{"connect", "refresh"} {
		path := "client.proxy." + kind
		if name := flat[kind+"_proxy_name"]; isSet(name) {
			put(doc, path, map[string]any{"enabled": true}) // An unknown name leaves it without an endpoint, which is refused.
			for _, proxy := range objects(doc["proxies"]) {
				if fmt.Sprint(proxy["name"]) == fmt.Sprint(name) {
					options := maps.Clone(proxy)
					delete(options, "name")
					put(doc, path, options)
				}
			}
		}
		if isSet(get(doc, path+".endpoint")) {
			put(doc, path+".enabled", true)
		}
	}
}
