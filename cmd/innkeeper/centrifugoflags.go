package main

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/centrifugo/configfile"
)

// withCentrifugoFlags moves the flags of Centrifugo's command line, such as --client.insecure, from the arguments of serve to the
// equivalent variables. Innkeeper's own flags take precedence, and unknown ones are left for the parser to refuse.
func withCentrifugoFlags(model *kong.Application, args []string, w world) ([]string, world) {
	if args[0] != "serve" {
		return args, w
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
	if len(variables) > 0 && w.variable(config.CentrifugoFileEnv) == "" {
		variables = append(variables, config.CentrifugoFileEnv+"="+onlyVariables) // --centrifugo-config overrides it
	}
	w.environ = slices.Concat(w.environ, variables)
	return rest, w
}
