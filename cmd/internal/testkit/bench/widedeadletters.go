package main

import (
	"fmt"
	"net/http"
)

// rejectingPath is where a site's target responds to messages with 413, which makes them dead letters immediately.
const rejectingPath = "/reject"

func deadLetterRows() wideGroup {
	const rule, one, delivery = "/v1/apps/demo/rules/orders", "admin API, a rule without any", "publish to a webhook of another rule"
	all := adminGet(rule+"/dead-letters", func(s *site, response []byte) (int, error) {
		_, err := has(`"orders:`, s.n)(s, response)
		return s.n, err
	})
	fill := func(s *site) error {
		for id, url := range map[string]string{"orders": s.target + rejectingPath, "healthy": s.target} {
			if err := s.addRule(object{"id": id, "source": "channel.message", "channels": "^" + id + ":", "target": object{"url": url}}); err != nil {
				return err
			}
		}
		if err := s.sendAll(s.addr, s.n, func(i int) httpRequest { return restPublish(fmt.Sprint("orders:", i), payloadMessage) }); err != nil {
			return err
		}
		return s.eventually(all)
	}
	publish := func(s *site) (operation, error) {
		s.delivered.received.Store(0)
		return func() (int, error) {
			if err := s.api.exchange(restPublish("healthy:one", payloadMessage)); err != nil {
				return 0, err
			}
			return 1, s.delivered.take(s.ctx, 1)
		}, nil
	}
	discardOne := func(s *site) (operation, error) {
		discard := adminRequest(http.MethodPost, rule+"/discard", object{"channel": "orders:visitor"})
		return func() (int, error) {
			if err := s.api.exchange(restPublish("orders:visitor", payloadMessage)); err != nil {
				return 0, err
			}
			return 1, s.eventually(func(s *site) (operation, error) { return s.repeating(s.admin, discard, has("discarded", 1)), nil })
		}, nil
	}
	return wideGroup{"dead letters", 5, fill, []wideRow{
		{one, "", adminGet("/v1/apps/demo/rules/healthy", has("healthy", 1))},
		{"admin API, a rule with N", one, adminGet(rule, has("orders", 1))},
		{"admin API, 5 of N", one, adminGet(rule+"/dead-letters?limit=5", has(`"orders:`, 5))},
		{"admin API, all N, per letter", one, all},
		{"admin API, metrics with N", "", adminGet("/metrics", has("innkeeper_rule_dead_letters", 1))},
		{delivery, "", publish},
		{"set aside and discard one beside N", delivery, discardOne},
		{"admin API, resend all N, per letter", delivery, func(s *site) (operation, error) {
			resend := s.repeating(s.admin, adminRequest(http.MethodPost, rule+"/resend", object{"all": true}), has("resending", 1))
			return func() (int, error) {
				s.delivered.received.Store(0)
				if _, err := resend(); err != nil {
					return 0, err
				}
				if err := s.delivered.take(s.ctx, s.n); err != nil {
					return 0, err
				}
				return s.n, s.settle() // until the new responses are recorded
			}, nil
		}},
	}}
}
