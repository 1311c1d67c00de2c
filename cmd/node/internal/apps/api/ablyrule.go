package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"innkeeper/transport/control"
)

// ablyRule is a rule as Ably's Control API represents it. Fields that only describe a stored rule are ignored.
type ablyRule struct {
	ID          string
	RuleType    string
	Status      string
	RequestMode string
	Source      *struct {
		Type          string
		ChannelFilter *string
	}
	Target *ablyTarget
	ablyHook
}

// ablyTarget has the fields of all supported rule types.
type ablyTarget struct {
	Enveloped *bool
	Format    string
	Headers   []struct{ Name, Value string }

	URL          string
	SigningKeyID string

	Region, FunctionName, AWSAccountID, QueueName, StreamName, PartitionKey string
	Authentication                                                          struct {
		AuthenticationMode, AccessKeyID, SecretAccessKey, AssumeRoleARN string
	}

	RoutingKey string
	Brokers    []string
	Auth       struct {
		SASL struct{ Mechanism, Username, Password string }
	}

	Exchange       string
	MandatoryRoute *bool
	MessageTTL     int // minutes
}

// object is a JSON object that omits empty values.
type object map[string]any

func (o object) compact() map[string]any {
	for key, value := range o {
		if inner, ok := value.(object); ok {
			if o[key] = inner.compact(); len(inner) == 0 {
				delete(o, key)
			}
		} else if value == "" || value == false {
			delete(o, key)
		}
	}
	return o
}

func invalidField(field, format string, args ...any) error {
	return control.Invalid(control.Problem{Field: field, Message: fmt.Sprintf(format, args...)})
}

// isAblyRule reports whether a request body has the shape of Ably's Control API.
func isAblyRule(in map[string]any) bool { return in["ruleType"] != nil }

// nativeRule translates a rule in Ably's shape, and returns any other rule unchanged. Parts that are absent stay absent, so
// the result can be a patch.
func nativeRule(in map[string]any) (map[string]any, error) {
	if !isAblyRule(in) {
		return in, nil
	}
	var r ablyRule
	text, _ := json.Marshal(in) // it was decoded from JSON
	if e, ok := errors.AsType[*json.UnmarshalTypeError](json.Unmarshal(text, &r)); ok {
		return nil, invalidField(e.Field, "has the wrong type for a rule in Ably's format")
	}
	out := object{"id": r.ID}.compact()
	var isHook bool
	r.RuleType, isHook = strings.CutSuffix(r.RuleType, ablyHookSuffix)
	switch r.Status {
	case "":
	case "enabled", "disabled":
		out["enabled"] = r.Status == "enabled"
	default:
		return nil, invalidField("status", "is %q; it must be enabled or disabled", r.Status)
	}
	if s := r.Source; s != nil {
		if s.Type != "" {
			out["source"] = s.Type
		}
		if s.ChannelFilter != nil {
			out["channels"] = *s.ChannelFilter
		}
	}
	if r.Target != nil {
		target, err := r.nativeTarget()
		if err != nil {
			return nil, err
		}
		out["target"] = target.compact()
	}
	if isHook {
		return out, r.translate(out)
	}
	return out, nil
}

func (r *ablyRule) nativeTarget() (object, error) {
	t := r.Target
	headers := object{}
	for _, h := range t.Headers {
		headers[h.Name] = h.Value
	}
	out := object{"format": "ably", "mode": "single", "encoding": t.Format, "headers": headers}
	if t.Enveloped != nil && !*t.Enveloped {
		out["mode"], out["encoding"] = "plain", ""
	}
	switch r.RuleType {
	case "http":
		out["url"], out["signing_key"] = t.URL, t.SigningKeyID
		if r.RequestMode == "batch" {
			out["mode"], out["encoding"] = "batched", t.Format
		}
	case "aws/lambda":
		aws := t.aws()
		aws["async"] = true // as at Ably, so that a slow function does not run into the rule's timeout
		out["url"], out["aws"] = "lambda://"+t.FunctionName, aws
	case "aws/sqs":
		out["url"], out["aws"] = "sqs://"+t.AWSAccountID+"/"+t.QueueName, t.aws()
	case "aws/kinesis":
		out["url"], out["aws"], out["routing_key"] = "kinesis://"+t.StreamName, t.aws(), t.PartitionKey
	case "kafka":
		topic, key, _ := strings.Cut(t.RoutingKey, ":")
		if topic == "" || strings.Contains(topic, "#{") {
			return nil, invalidField("target.routingKey", "is %q; it must be TOPIC:KEY with a fixed topic, so create one rule per topic", t.RoutingKey)
		}
		sasl := t.Auth.SASL
		out["url"], out["routing_key"] = "kafkas://"+strings.Join(t.Brokers, ",")+"/"+topic, key
		out["username"], out["password"], out["kafka"] = sasl.Username, sasl.Password, object{"sasl": sasl.Mechanism}
	case "amqp/external":
		amqp := object{"exchange": t.Exchange, "allow_unroutable": t.MandatoryRoute != nil && !*t.MandatoryRoute}
		if t.MessageTTL != 0 {
			amqp["message_ttl"] = fmt.Sprintf("%dm", t.MessageTTL)
		}
		out["url"], out["routing_key"], out["amqp"] = t.URL, t.RoutingKey, amqp
	default:
		return nil, invalidField("ruleType", "%q is not supported; it must be http, aws/lambda, aws/sqs, aws/kinesis, kafka, amqp/external, http/before-publish or aws/lambda/before-publish", r.RuleType)
	}
	return out, nil
}

// aws returns the AWS settings. Ably assumes a role with its own identity, so here the node's identity takes its place.
func (t *ablyTarget) aws() object {
	a := &t.Authentication
	if a.AuthenticationMode == "assumeRole" && a.AssumeRoleARN != "" {
		return object{"region": t.Region, "default_credentials": true, "role_arn": a.AssumeRoleARN}
	}
	return object{"region": t.Region, "access_key_id": a.AccessKeyID, "secret_access_key": a.SecretAccessKey}
}
