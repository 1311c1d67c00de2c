package api

import (
	"strings"

	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/web/redact"
)

// inDialect is the value of kept_in for a rule that the settings of a dialect generate, such as for a Pusher webhook.
const inDialect = "dialect"

// targetURL returns the target section of a rule document, and its URL. Both are empty if the document has none.
func targetURL(rule map[string]any) (target map[string]any, url string) {
	target, _ = rule["target"].(map[string]any)
	url, _ = target["url"].(string)
	return target, url
}

// shownURL returns the URL of a stored rule without its password and query values. A user without a password may be a token, and is
// hidden too, unless the password is a separate setting, as it is for brokers and databases.
func shownURL(stored map[string]any) string {
	target, url := targetURL(stored)
	shown := redact.URL(url)
	if target["password"] != nil && strings.Contains(shown, "//"+redact.Hidden+"@") {
		withPassword := redact.URL(strings.Replace(url, "@", ":password@", 1))
		return strings.Replace(withPassword, ":"+redact.Hidden+"@", "@", 1)
	}
	return shown
}

// restoreURL puts the stored credentials into a request that repeats the URL of a response. It refuses any other URL with a placeholder.
// stored is nil for a new rule.
func restoreURL(request, stored map[string]any) error {
	storedTarget, storedURL := targetURL(stored)
	switch target, url := targetURL(request); {
	case url == "":
	case url == storedURL || url == shownURL(stored) || url == redact.URL(storedURL):
		target["url"] = storedURL
		if _, given := target["password"]; !given && storedTarget["password"] != nil && strings.Contains(storedURL, "@") {
			target["password"] = storedTarget["password"] // a request in Ably's shape replaces the whole target
		}
	case hasPlaceholder(url):
		return invalidField("target.url", "contains %s, which stands for a hidden password or query value; write the complete URL", redact.Hidden)
	}
	return nil
}

// hasPlaceholder reports whether a URL has the placeholder in a position in which redact.URL writes it.
func hasPlaceholder(url string) bool {
	return strings.Contains(url, redact.Hidden+"@") || strings.Contains(url, "="+redact.Hidden) || strings.HasSuffix(url, "?"+redact.Hidden)
}

// dialectRules shows the rules that an app's dialect settings generate.
func dialectRules(webhooks []terms.WebhookRule) (list []map[string]any) {
	for _, r := range webhooks {
		list = append(list, showReadOnlyRule(r.Rule, inDialect))
	}
	return list
}

// dialectRule returns one of dialectRules, or nil.
func dialectRule(webhooks []terms.WebhookRule, id string) map[string]any {
	for _, rule := range dialectRules(webhooks) {
		if rule["id"] == id {
			return rule
		}
	}
	return nil
}
