package settings

// KeepsAPIKeys reports whether the server API still accepts every key that it accepted under earlier settings.
func (s *Settings) KeepsAPIKeys(earlier *Settings) bool {
	keeps := func(key, previous, earlierKey, earlierPrevious string) bool {
		accepted := func(k string) bool { return k == key || k == previous && k != "" }
		return accepted(earlierKey) && (earlierPrevious == "" || accepted(earlierPrevious))
	}
	return keeps(s.HTTPAPI.Key, s.HTTPAPI.PreviousKey, earlier.HTTPAPI.Key, earlier.HTTPAPI.PreviousKey) &&
		keeps(s.GRPCAPI.Key, s.GRPCAPI.PreviousKey, earlier.GRPCAPI.Key, earlier.GRPCAPI.PreviousKey)
}
