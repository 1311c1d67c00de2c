package importer

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	soketiApps = "appManager.array.apps"
	firstApp   = soketiApps + ".0."
)

// soketiVariables maps the variables that can be converted to their options. Other variables keep their names.
var soketiVariables = map[string]string{
	"APP_MANAGER_DRIVER":                     "appManager.driver",
	"DEFAULT_APP_ID":                         firstApp + "id",
	"DEFAULT_APP_KEY":                        firstApp + "key",
	"DEFAULT_APP_SECRET":                     firstApp + "secret",
	"DEFAULT_APP_ENABLED":                    firstApp + "enabled",
	"DEFAULT_APP_ENABLE_CLIENT_MESSAGES":     firstApp + "enableClientMessages",
	"DEFAULT_APP_USER_AUTHENTICATION":        firstApp + "enableUserAuthentication",
	"DEFAULT_APP_WEBHOOKS":                   firstApp + "webhooks",
	"DEFAULT_APP_MAX_CONNS":                  firstApp + "maxConnections",
	"DEFAULT_APP_MAX_BACKEND_EVENTS_PER_SEC": firstApp + "maxBackendEventsPerSecond",
	"DEFAULT_APP_MAX_CLIENT_EVENTS_PER_SEC":  firstApp + "maxClientEventsPerSecond",
	"DEFAULT_APP_MAX_READ_REQ_PER_SEC":       firstApp + "maxReadRequestsPerSecond",
	"EVENT_MAX_SIZE_IN_KB":                   "eventLimits.maxPayloadInKb",
	"HOST":                                   "host",
	"PORT":                                   "port",
	"PRESENCE_MAX_MEMBERS":                   "presence.maxMembersPerChannel",
	"SSL_CERT":                               "ssl.certPath",
	"SSL_KEY":                                "ssl.keyPath",
	"USER_AUTHENTICATION_TIMEOUT":            "userAuthenticationTimeout",
	"WEBHOOKS_BATCHING":                      "webhooks.batching.enabled",
}

const fixedLimitsReason = "Innkeeper allows names of 200 characters, 100 channels or events per request, and members of messageSize bytes"

// soketiExplanations has the prefixes of both options and variables.
var soketiExplanations = []explanation{
	{"adapter. appManager.cache. appManager.dynamodb. appManager.mysql. appManager.postgres. cache. cluster. database. databasePooling. " +
		"instance. mode queue. rateLimiter. $ADAPTER_ $APP_MANAGER_ $CACHE_ $CLUSTER_ $DB_ $MODE $QUEUE_ $RATE_LIMITER_",
		"Innkeeper's nodes form a cluster, and store apps, cached events and webhook events themselves"},
	{"channelLimits.cacheTtl $CHANNEL_CACHE_TTL", "cache channels keep their event for 30 minutes"},
	{"channelLimits.maxNameLength eventLimits.maxBatchSize eventLimits.maxChannelsAtOnce eventLimits.maxNameLength presence.maxMemberSizeInKb " +
		"$CHANNEL_LIMITS_MAX_NAME_LENGTH $EVENT_MAX_ $PRESENCE_MAX_MEMBER_SIZE", fixedLimitsReason},
	{"eventLimits.maxPayloadInKb presence.maxMembersPerChannel", "every app has its own value"},
	{"cors.", "soketi does not check the origin of connections; to do so, set pusher.allowed_origins"},
	{"debug $DEBUG", "set log.level instead"},
	{"httpApi. $HTTP_ACCEPT_TRAFFIC_", "Innkeeper derives its limits from messageSize and from the available memory"},
	{"metrics. $METRICS_", "Innkeeper serves its own metrics at /metrics on node.admin_listen"},
	{"pathPrefix $PATH_PREFIX", "clients and backends can keep any prefix, but health checks must use / and /ready without it"},
	{"shutdownGracePeriod $SHUTDOWN_GRACE_PERIOD", "see node.drain_spread and node.drain_timeout"},
	{"ssl. $SSL_", "node.tls needs both a certificate file with the whole chain and an unencrypted key file"},
	{"userAuthenticationTimeout", "no app has enableUserAuthentication; see pusher.authorize_within"},
	{"webhooks. $WEBHOOKS_", "a request has the waiting events, up to the webhook's batch_size, and is retried until it is accepted"},
	{"", unknownReason},
}

var soketiAppExplanations = []explanation{
	{"maxPresenceMemberSizeInKb maxChannelNameLength maxEventChannelsAtOnce maxEventNameLength maxEventBatchSize", fixedLimitsReason},
}

var (
	jsonStart = regexp.MustCompile(`(?m)^\s*\{`)

	soketiServices = []*regexp.Regexp{
		regexp.MustCompile(`(?i)^image=.*soketi|soketi(-pm2)? start`), regexp.MustCompile(`(?im)^(SOKETI_|DEFAULT_APP_)`),
	}
)

var errNoSoketi = errors.New("the file has no settings of soketi; it needs appManager.array.apps, or variables such as SOKETI_DEFAULT_APP_KEY")

func isSoketiOption(key string) bool {
	return key == "host" || key == "port" || strings.HasPrefix(key, "appmanager.") || explain(soketiExplanations, key) < len(soketiExplanations)-1
}

// readSoketi returns soketi's options by dotted path. soketi accepts both dotted keys and nested objects, so both are flattened.
func (r *Result) readSoketi(src Source) (settings, error) {
	switch {
	case strings.HasPrefix(strings.TrimSpace(src.Text), "{"):
		s := settings{}
		if err := s.addJSON("", "", src.Text); err != nil || slices.ContainsFunc(slices.Collect(maps.Keys(s)), isSoketiOption) {
			return s, err
		}
		return nil, errNoSoketi
	case composeStart.MatchString(src.Text):
		return r.readSoketiService(src)
	}
	vars, err := parseEnv(src.Text)
	if err != nil && jsonStart.MatchString(src.Text) {
		return nil, errors.New("invalid JSON: the file has text before the opening {; remove comments and Markdown fences")
	}
	s := soketiSettings(vars)
	if err == nil && len(s) == 0 {
		err = errNoSoketi
	}
	return s, err
}

func (r *Result) readSoketiService(src Source) (settings, error) {
	c, err := parseCompose(src)
	if err != nil {
		return nil, err
	}
	name, ok := c.choose(r, soketiServices...)
	if !ok {
		return nil, errors.New("no service of the Compose file has a soketi image or SOKETI_ variables")
	}
	if strings.Contains(c.services[name].command(), "--config") {
		return nil, fmt.Errorf("the service %s starts soketi with --config; import that JSON file instead", name)
	}
	vars, err := c.variables(r, name)
	return soketiSettings(vars), err
}

// oldVariable matches the names that soketi's early releases also read without the prefix, except those that other programs use too.
var oldVariable = regexp.MustCompile(`^(ADAPTER|APP_MANAGER|CHANNEL_LIMITS|DB_(REDIS|MYSQL|POSTGRES|POOLING)|DEFAULT_APP|EVENT_MAX|METRICS|` +
	`PRESENCE_MAX|QUEUE_(REDIS|SQS)|RATE_LIMITER|SSL)_|^(DEBUG|PATH_PREFIX|SHUTDOWN_GRACE_PERIOD)$`)

// soketiSettings selects soketi's variables. Those without a known option get their name after a dollar sign as the key.
func soketiSettings(vars map[string]string) settings {
	s, all := settings{}, newSettings(vars)
	for key, found := range all {
		name, prefixed := strings.CutPrefix(strings.ToUpper(key), "SOKETI_")
		path := soketiVariables[name]
		switch {
		case found.value == "":
		case !prefixed && (all.peek("SOKETI_"+name) != "" || path == "" && !oldVariable.MatchString(name)):
		case path == "":
			s["$"+strings.ToLower(name)] = found
		default:
			s[strings.ToLower(path)] = found
		}
	}
	return s
}

// addJSON adds the values of a JSON text below a path. name is what the source calls that path.
func (s settings) addJSON(path, name, text string) error {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber() // app IDs may be long numbers
	var value any
	err := decoder.Decode(&value)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("invalid JSON in line %d: %w", strings.Count(text[:min(int(syntax.Offset), len(text))], "\n")+1, err)
	}
	if err != nil {
		return fmt.Errorf("invalid JSON: %w", err)
	}
	if strings.TrimSpace(text[decoder.InputOffset():]) != "" {
		return errors.New("invalid JSON: more text follows the end of the value; remove it")
	}
	s.add(path, name, value)
	return nil
}

func (s settings) add(path, name string, value any) {
	below := func(key string, inner any) {
		s.add(strings.TrimPrefix(path+"."+key, "."), strings.TrimPrefix(name+"."+key, "."), inner)
	}
	switch value := value.(type) {
	case nil:
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			below(key, value[key])
		}
	case []any:
		for i, inner := range value {
			below(strconv.Itoa(i), inner)
		}
	default:
		s[strings.ToLower(path)] = &setting{name: name, value: fmt.Sprint(value)}
	}
}
