package configsource

import (
	"fmt"
	"io"

	"innkeeper/cmd/node/config"
)

// PrintGenerated names the files of generated secrets. It shows no secret, because the output of a node is collected in logs.
func PrintGenerated(to io.Writer, made []config.Generated, configFile string) {
	for _, g := range made {
		fmt.Fprintf(to, "Generated a secret and saved it in %s\n", g.Path)
	}
	if len(made) > 0 {
		fmt.Fprintf(to, "To print the API keys, run: innkeeper config keys %s\n", configFile)
	}
}
