package configfile

import (
	"regexp"
	"strings"
)

// otherFlags matches the flags of Centrifugo's command line for options that have no setting, by their variable names.
var otherFlags = regexp.MustCompile(`^(` + skipOption + `|pid_file|log_file|engine(_type)?|(broker|presence_manager)(_enabled|_type)?|` +
	`(debug|prometheus|swagger|uni_grpc|webtransport)(_enabled)?|uni_grpc_port|admin_external|redis_address|nats_url)$`)

// shortFlags are the one-letter flags of Centrifugo's command line, except -c.
var shortFlags = map[string]string{"-p": "--http_server.port", "-a": "--http_server.address"}

// FlagVariable returns the name of the variable that is equivalent to a flag of Centrifugo's command line, such as --client.insecure. It
// returns "" if there is no such option.
func FlagVariable(flag string) string {
	if long, ok := shortFlags[flag]; ok {
		flag = long
	}
	path, ok := strings.CutPrefix(flag, "--")
	if name := toVariable.Replace(path); ok && (v6Names[name] || v5Keys[name] != "" || otherFlags.MatchString(name)) {
		return variablePrefix + strings.ToUpper(name)
	}
	return ""
}
