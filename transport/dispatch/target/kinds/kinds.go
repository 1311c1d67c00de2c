// Package kinds lists the targets that rules can name, apart from HTTP and gRPC.
package kinds

import (
	"slices"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/amqp"
	"innkeeper/transport/dispatch/target/aws"
	"innkeeper/transport/dispatch/target/kafka"
	"innkeeper/transport/dispatch/target/nats"
	"innkeeper/transport/dispatch/target/postgres"
)

// all lists the kinds. A new one needs a feature level, so that every leader can run its rules.
var all = []*target.Kind{&aws.Lambda, &aws.SQS, &aws.Kinesis, &kafka.Kind, &nats.Kind, &amqp.Kind, &postgres.Kind}

// Of returns the kind that a URL's scheme selects, or nil.
func Of(url string) *target.Kind {
	scheme := target.Scheme(url)
	for _, kind := range all {
		if slices.Contains(kind.Schemes, scheme) {
			return kind
		}
	}
	return nil
}

// Schemes returns the schemes of all kinds.
func Schemes() (schemes []string) {
	for _, kind := range all {
		schemes = append(schemes, kind.Schemes...)
	}
	return schemes
}
