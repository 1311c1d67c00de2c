package main

import (
	"bytes"
	"io"
	stdlog "log"
	"log/slog"

	"innkeeper/cmd/node/config"
)

func levelOf(cfg config.Log) slog.Level {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cfg.Level)); err != nil {
		return slog.LevelInfo // the configuration was checked: only one put together by code gets here
	}
	return level
}

func newHandler(cfg config.Log, to io.Writer, level slog.Leveler) slog.Handler {
	opts := &slog.HandlerOptions{Level: level}
	if cfg.Format == "json" {
		opts.ReplaceAttr = spanAsText
		return slog.NewJSONHandler(to, opts)
	}
	return slog.NewTextHandler(to, opts)
}

// serveOutput lets the process write without ever waiting for whoever reads its output, and returns the count of lost log lines.
func (w world) serveOutput(cfg config.Log) func() uint64 {
	if out, ok := w.stdout.(*output); ok {
		out.detach()
	}
	log, ok := w.stderr.(*output)
	if !ok {
		return nil
	}
	log.note = func(lines uint64) []byte {
		var b bytes.Buffer
		slog.New(newHandler(cfg, &b, slog.LevelWarn)).Warn("log lines dropped: the log output was closed or too slow", "lines", lines)
		return b.Bytes()
	}
	log.detach()
	stdlog.SetOutput(log) // of libraries
	return log.lost.Load
}

// spanAsText has a duration look in JSON as it does in text, with its unit: it would be a bare number of nanoseconds.
func spanAsText(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return a
}
