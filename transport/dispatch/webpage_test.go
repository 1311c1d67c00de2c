package dispatch

import (
	"testing"
	"time"
)

func TestOnlyWholePagesCauseAWarning(t *testing.T) {
	for body, want := range map[string]bool{
		"<!DOCTYPE html><title>Shop</title>":                  true,
		"\uFEFF\r\n<!doctype html>\n<html>":                   true,
		"<!-- built\ntoday -->\n<HTML lang=en>":               true,
		`<?xml version="1.0"?><!DOCTYPE html PUBLIC "-//W3C"`: true,
		"":                    false,
		"ok":                  false,
		"<p>Thanks</p>":       false,
		`{"echo":"<html>"}`:   false,
		"<htmlish></htmlish>": false,
	} {
		now := time.Now()
		var log AttemptLog
		log.Add(NewAttempt(now, 0, Response{Status: "200", Body: []byte(body)}, nil))
		if got := log.WebPage(now); got != want {
			t.Errorf("%q: a warning is %v, want %v", body, got, want)
		}
		if log.WebPage(now.Add(webPageFor)) {
			t.Errorf("%q: the warning does not expire", body)
		}
	}
}
