package terminal

import (
	"bytes"
	"io"
	stdlog "log"
	"log/slog"

	"innkeeper/cmd/node/config"
)

// LogLevel returns the configured log level.
func LogLevel(cfg config.Log) slog.Level {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cfg.Level)); err != nil {
		return slog.LevelInfo // the configuration was checked: only one put together by code gets here
	}
	return level
}

// NewLogHandler returns a handler for the configured log format.
func NewLogHandler(cfg config.Log, to io.Writer, level slog.Leveler) slog.Handler {
	opts := &slog.HandlerOptions{Level: level}
	if cfg.Format == "json" {
		opts.ReplaceAttr = spanAsText
		return slog.NewJSONHandler(&escaper{to: to}, opts)
	}
	return slog.NewTextHandler(to, opts)
}

// spanAsText has a duration look in JSON as it does in text, with its unit: it would be a bare number of nanoseconds.
func spanAsText(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	}
	return a
}

// DetachOutput makes writes to both outputs non-blocking, and returns a counter of dropped log lines.
func DetachOutput(env Env, cfg config.Log) func() uint64 {
	if out, ok := env.Stdout.(*Output); ok {
		out.detach()
	}
	log, ok := env.Stderr.(*Output)
	if !ok {
		return nil
	}
	log.note = func(lines uint64) []byte {
		var b bytes.Buffer
		slog.New(NewLogHandler(cfg, &b, slog.LevelWarn)).Warn("log lines dropped: the log output was closed or too slow", "lines", lines)
		return b.Bytes()
	}
	log.detach()
	stdlog.SetOutput(log) // of libraries
	return log.lost.Load
}
