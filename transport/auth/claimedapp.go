package auth

import "strings"

// ClaimedApp returns the existing app that credentials name, or "". It does not verify them.
func (k *Keys) ClaimedApp(c Credentials) string {
	text := c.Key
	if c.Token != "" {
		text = c.Token
	}
	app, _, _ := strings.Cut(text, ".")
	if !k.HasApp(app) && looksLikeJWT(text) {
		header, _ := readPart(app)
		kid, _ := header["kid"].(string)
		app, _, _ = strings.Cut(kid, ".")
	}
	if !k.HasApp(app) {
		return ""
	}
	return strings.Clone(app)
}
