package serve

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/innkeeper/internal/configsource"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/centrifugo/configfile"
)

// WithCentrifugoFlags moves the flags of Centrifugo's command line, such as --client.insecure, from the arguments of serve to the
// equivalent variables. Innkeeper's own flags take precedence, and unknown ones are left for the parser to refuse.
func WithCentrifugoFlags(model *kong.Application, args []string, env terminal.Env) ([]string, terminal.Env) {
	if args[0] != "serve" {
		return args, env
	}
	serve := model.Children[slices.IndexFunc(model.Children, func(n *kong.Node) bool { return n.Name == "serve" })]
	var rest, variables []string
	for i := 0; i < len(args); i++ {
		flag, value, hasValue := strings.Cut(args[i], "=")
		name := configfile.FlagVariable(flag)
		if name == "" || slices.ContainsFunc(serve.Flags, func(own *kong.Flag) bool { return "--"+own.Name == flag }) {
			rest = append(rest, args[i])
			continue
		}
		switch {
		case hasValue:
		case i+1 < len(args) && !strings.HasPrefix(args[i+1], "-"): // serve has no positional arguments
			i++
			value = args[i]
		default:
			value = "true"
		}
		variables = append(variables, name+"="+value)
	}
	if len(variables) > 0 && env.Variable(config.CentrifugoFileEnv) == "" {
		variables = append(variables, config.CentrifugoFileEnv+"="+configsource.OnlyVariables) // --centrifugo-config overrides it
	}
	env.Environ = slices.Concat(env.Environ, variables)
	return rest, env
}
