// Package filter decides which messages a filtered attachment receives.
//
// A subscription filter is a JMESPath expression over a message's name, clientId and extras.headers. The expression is
// parsed by a library and evaluated here, so that its cost has a bound: operands are scalars, there are no projections,
// and nothing that an expression makes is larger than what it was given. An expression costs at most one pass over the
// message's headers and one string search per function call, and its length is limited.
//
// A function whose arguments have the wrong type is null, not an error: a message without the header simply does not
// match.
package filter
