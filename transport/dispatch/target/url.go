package target

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// URL is a target's address: scheme://[user[:password]@]authority[/path][?query]. Unlike url.URL, the authority can be a
// list of servers or the name of a resource.
type URL struct {
	Scheme         string // lower case
	User, Password string
	Authority      string
	Path           string // decoded, without the leading slash
	Query          url.Values
}

// Scheme returns the scheme of a URL in lower case, or "".
func Scheme(text string) string {
	scheme, _, found := strings.Cut(text, "://")
	if !found {
		return ""
	}
	return strings.ToLower(scheme)
}

// ParseURL parses a target's URL. Errors continue a sentence that starts with the field name, and do not quote the URL.
func ParseURL(text string) (u URL, err error) {
	if u.Scheme = Scheme(text); u.Scheme == "" {
		return u, errors.New("has no scheme")
	}
	_, rest, _ := strings.Cut(text, "://")
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	if strings.Contains(rest[end:], "@") || strings.Contains(rest, "#") {
		return u, errors.New("has a misplaced @ or #; percent-encode special characters, or use the password setting")
	}
	u.Authority = rest[:end]
	path, query, _ := strings.Cut(rest[end:], "?")
	var errs [4]error
	if at := strings.LastIndexByte(u.Authority, '@'); at >= 0 {
		user, password, _ := strings.Cut(u.Authority[:at], ":")
		u.Authority = u.Authority[at+1:]
		u.User, errs[0] = url.PathUnescape(user)
		u.Password, errs[1] = url.PathUnescape(password)
	}
	u.Path, errs[2] = url.PathUnescape(strings.TrimPrefix(path, "/"))
	u.Query, errs[3] = url.ParseQuery(query)
	if errors.Join(errs[:]...) != nil {
		return URL{}, errors.New("has invalid percent-encoding; write % as %25")
	}
	return u, nil
}

// CutPassword returns a URL without its password, and the decoded password. It returns an invalid URL unchanged.
func CutPassword(text string) (rest, password string) {
	u, err := ParseURL(text)
	if err != nil || u.Password == "" {
		return text, ""
	}
	start, at := strings.Index(text, "://")+len("://"), strings.LastIndexByte(text, '@')
	return text[:start+strings.IndexByte(text[start:], ':')] + text[at:], u.Password
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

// Servers interprets the authority as a comma-separated list, and returns each server as host:port.
func (u *URL) Servers(defaultPort string) ([]string, error) {
	var servers []string
	for server := range strings.SplitSeq(u.Authority, ",") {
		host, port, err := net.SplitHostPort(server)
		if err != nil {
			host, port, err = net.SplitHostPort(server + ":" + defaultPort)
		}
		if err != nil || !hostName.MatchString(host) && net.ParseIP(host) == nil {
			return nil, errors.New("has a missing or invalid host")
		}
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return nil, errors.New("has a port that is not a number from 1 to 65535")
		}
		servers = append(servers, net.JoinHostPort(host, port))
	}
	return servers, nil
}

// Endpoint is the address of a broker or database, with the credentials from its URL or its settings.
type Endpoint struct {
	URL
	Servers []string // host:port
}

// ParseEndpoint parses the URL of a broker or database. It adds problems to p, with example as the remedy.
func ParseEndpoint(text string, s *Settings, defaultPort, example string, p *Problems) (e Endpoint, ok bool) {
	var err error
	if e.URL, err = ParseURL(text); err == nil {
		e.Servers, err = e.URL.Servers(defaultPort)
	}
	if err != nil {
		p.Add("url", "%v; it must look like %s", err, example)
		return e, false
	}
	e.User, e.Password = cmp.Or(e.User, s.Username), cmp.Or(e.Password, s.Password)
	if e.User == "" && e.Password != "" {
		p.Add("username", "is missing; a password needs a user name")
	}
	return e, true
}

// Host returns the host of host:port.
func Host(server string) string {
	host, _, _ := net.SplitHostPort(server)
	return host
}
