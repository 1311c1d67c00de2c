package dispatch

import (
	"log/slog"
	"strings"

	"innkeeper/transport/dispatch/target/webhook"
)

// WarnOfSecrets logs the secrets of a rule that Standard Webhooks libraries cannot read.
func (r *Rule) WarnOfSecrets(log *slog.Logger) {
	for i, text := range r.Secrets {
		if keys, err := webhook.ParseSecret(text); err == nil && len(keys) == 1 && !strings.HasPrefix(text, webhook.SecretPrefix) {
			log.Warn("a signing secret is not base64, so Standard Webhooks libraries cannot verify its signatures; generate one with: echo whsec_$(openssl rand -base64 24)",
				"app", r.App, "rule", r.ID, "secret", i+1)
		}
	}
}

// checkSecrets returns the first error in the signing secrets.
func (r *Rule) checkSecrets() error { return webhook.CheckSecrets(r.Secrets) }
