package dispatch

// ReadsHistory reports whether the rules of a source read the histories of channels.
func ReadsHistory(source string) bool {
	return source == SourceChannelMessage || source == SourceChannelPresence
}
