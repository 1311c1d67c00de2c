package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Values as people write them: numbers in quotes, sizes and durations with the usual units, yes and no.

var (
	durationPart = regexp.MustCompile(`^([0-9]*\.?[0-9]+|[0-9]+\.)\s*([a-zµμ]+)\s*`)
	sizeForm     = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?)\s*(?:([kmgt])i?)?b?$`)
)

// durationUnits are the units of durations: as time.ParseDuration has them, or a number of hours.
var durationUnits = map[string]string{
	"ns": "ns", "us": "us", "µs": "us", "μs": "us", "ms": "ms", "s": "s", "m": "m", "h": "h",
	"sec": "s", "secs": "s", "second": "s", "seconds": "s", "min": "m", "mins": "m", "minute": "m", "minutes": "m", "hr": "h", "hrs": "h", "hour": "h", "hours": "h",
	"d": "24", "day": "24", "days": "24", "w": "168", "week": "168", "weeks": "168",
}

// ParseDuration reads what time.ParseDuration does, with spaces, days and weeks, and units in full.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	rest := strings.TrimSpace(text)
	plain, rest := rest[:len(rest)-len(strings.TrimLeft(rest, "+-"))], strings.TrimLeft(rest, "+-")
	for rest != "" {
		m := durationPart.FindStringSubmatch(rest)
		if m == nil || durationUnits[m[2]] == "" {
			return 0, fmt.Errorf("%q is not %s", text, wantDuration)
		}
		rest = rest[len(m[0]):]
		number, unit := m[1], durationUnits[m[2]]
		if hours, err := strconv.Atoi(unit); err == nil {
			n, _ := strconv.ParseFloat(number, 64) // matched
			number, unit = strconv.FormatFloat(n*float64(hours), 'f', -1, 64), "h"
		}
		plain += number + unit
	}
	d, err := time.ParseDuration(plain)
	if err != nil {
		return 0, fmt.Errorf("%q is not %s", text, wantDuration)
	}
	return d, nil
}

const wantDuration = "a duration with its unit, such as 500ms, 5s, 2m or 1d"

// parseNumber reads a whole number; one of bytes also with a unit, of which each is 1024 of the one before.
func parseNumber(path, text string) (int, error) {
	short := strings.TrimSpace(text)
	if n, err := strconv.Atoi(strings.ReplaceAll(short, "_", "")); err == nil {
		return n, nil
	}
	if !isSize(path) {
		return 0, fmt.Errorf("%q is not a whole number", text)
	}
	if m := sizeForm.FindStringSubmatch(strings.ToLower(short)); m != nil {
		n, _ := strconv.ParseFloat(m[1], 64) // matched
		if m[2] != "" {
			n *= float64(uint64(1) << (10 * (1 + strings.Index("kmgt", m[2]))))
		}
		if n == float64(int(n)) {
			return int(n), nil
		}
	}
	return 0, fmt.Errorf("%q is not a number of bytes, such as 536870912 or 512MB", text)
}

// isSize says whether a setting is a number of bytes.
func isSize(path string) bool {
	return strings.HasSuffix(path, "_bytes") || strings.Contains(path, "messageSize") || strings.Contains(path, "monthlyBytes") || strings.Contains(path, "retainedBytes")
}

func parseSwitch(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "1", "yes", "on":
		return true, nil
	case "false", "0", "no", "off":
		return false, nil
	}
	return false, fmt.Errorf("%q is not true or false", text)
}

const wantShare = "a share from 0 to 1, such as 0.01, or 1%"

// parseShare reads a part of a whole. Its range is checked with the other values.
func parseShare(text string) (float64, error) {
	number, percent := strings.CutSuffix(strings.TrimSpace(text), "%")
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil {
		return 0, fmt.Errorf("%q is not %s", text, wantShare)
	}
	if percent {
		n /= 100
	}
	return n, nil
}

// separated reads a list of texts with commas or line breaks between them.
func separated(text string) []any {
	list := []any{}
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		if part = strings.TrimSpace(part); part != "" {
			list = append(list, part)
		}
	}
	return list
}

// bracketed reads a list of texts as a file has it in one line, [a, b]; nil if it is none.
func bracketed(text string) []any {
	text = strings.TrimSpace(text)
	var parts []string
	if !strings.HasPrefix(text, "[") || !strings.HasSuffix(text, "]") || yaml.Unmarshal([]byte(text), &parts) != nil {
		return nil
	}
	list := make([]any, len(parts))
	for i, part := range parts {
		list[i] = part
	}
	return list
}
