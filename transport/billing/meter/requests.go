package meter

// RequestCounts counts the HTTP requests for one app since the node started. Requests with unknown credentials belong to no app.
type RequestCounts struct {
	Tokens, TokensFailed, TokensRefused uint64 // POST …/requestToken
	Others, OthersFailed, OthersRefused uint64
}
