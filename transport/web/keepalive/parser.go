package keepalive

import (
	"bufio"
	"bytes"
	"net/http"
	"net/url"
	"strconv"

	"golang.org/x/net/http/httpguts"
)

const requestLineStart, requestLineEnd, lineEnd = "POST ", " HTTP/1.1", "\r\n"

// parser parses the request headers of one connection with http.ReadRequest. A client usually repeats all fields but Content-Length, so
// the parser reuses the previous result while it does.
type parser struct {
	previous      *http.Request // nil if it cannot be reused
	before, after []byte        // its fields around the value of Content-Length
}

// parse fills r, and reports whether head is exactly the header of a POST request that http.Server would accept. r shares its URL and
// Header with other requests, and has the length of its body only in ContentLength.
func (p *parser) parse(head []byte, r *http.Request) bool {
	line, fields, _ := bytes.Cut(head, []byte(lineEnd))
	if p.reuse(line, fields, r) {
		return true
	}
	source := bytes.NewReader(head)
	buffered := bufio.NewReaderSize(source, len(head))
	parsed, err := http.ReadRequest(buffered)
	if err != nil || buffered.Buffered()+source.Len() > 0 || !isValid(parsed) {
		return false
	}
	delete(parsed.Header, "Content-Length")
	*r = *parsed
	p.remember(parsed, line, fields)
	return true
}

// isValid makes the checks that http.Server adds to those of http.ReadRequest.
func isValid(r *http.Request) bool {
	for name, values := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) {
			return false
		}
		for _, value := range values {
			if !httpguts.ValidHeaderFieldValue(value) {
				return false
			}
		}
	}
	return r.Host != "" && httpguts.ValidHostHeader(r.Host)
}

// remember keeps a request for reuse if a single, plainly written field decides the length of its body.
func (p *parser) remember(r *http.Request, line, fields []byte) {
	const name = "content-length"
	p.previous = nil
	lower := bytes.Clone(fields)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	value := strconv.FormatInt(r.ContentLength, 10)
	at := bytes.Index(lower, []byte(name+": "+value+lineEnd))
	if _, plain := targetOf(line); !plain || at < 0 || bytes.Count(lower, []byte(name)) != 1 || r.ContentLength <= 0 {
		return
	}
	at += len(name + ": ")
	p.previous, p.before, p.after = r, append(p.before[:0], fields[:at]...), append(p.after[:0], fields[at+len(value):]...)
}

// targetOf returns the path and query of a request line in its usual form.
func targetOf(line []byte) (target []byte, ok bool) {
	target, starts := bytes.CutPrefix(line, []byte(requestLineStart))
	target, ends := bytes.CutSuffix(target, []byte(requestLineEnd))
	return target, starts && ends && len(target) > 0 && target[0] == '/' && bytes.IndexByte(target, ' ') < 0
}

// reuse fills r if the header differs from the previous one at most in its target and the value of Content-Length.
func (p *parser) reuse(line, fields []byte, r *http.Request) bool {
	digits, starts := bytes.CutPrefix(fields, p.before)
	digits, ends := bytes.CutSuffix(digits, p.after)
	target, plain := targetOf(line)
	if p.previous == nil || !starts || !ends || !plain {
		return false
	}
	length, err := strconv.ParseUint(string(digits), 10, 31)
	if err != nil {
		return false
	}
	*r = *p.previous
	if r.ContentLength = int64(length); string(target) != r.RequestURI {
		r.RequestURI = string(target)
		r.URL, err = url.ParseRequestURI(r.RequestURI)
	}
	return err == nil
}
