// Package peraddress bounds what one client address may ask of a node: how fast it opens connections and sends requests
// ([Rate]), and how many different secrets it tries for a key ([SignIns]).
//
// Memory is constant however many addresses there are. Rates are token buckets in a count-min sketch: an address has a cell in
// each of two rows and is refused only when both are used up, so that it seldom suffers from others in its cells. An IPv6
// address counts as its /64, which is what one client gets.
//
// The caller says whose address it is; behind proxies that is what package forwarded makes of a request. Many clients can
// share an address, so nothing here refuses by default what they do in earnest.
//
// No goroutines. Everything may be called from many at once.
package peraddress
