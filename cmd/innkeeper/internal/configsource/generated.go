package configsource

import (
	"fmt"
	"io"
	"strings"

	"innkeeper/cmd/node/config"
)

// PrintGenerated shows keys whose secrets were generated. This is the only time that they are shown.
func PrintGenerated(to io.Writer, made []config.Generated, cfg config.Config) {
	for _, g := range made {
		fmt.Fprintf(to, "Generated a secret and saved it in %s\n", g.Path)
		for _, app := range cfg.Apps {
			for _, key := range app.Keys {
				if strings.HasSuffix(key.Key, ":"+g.Secret) {
					fmt.Fprintf(to, "\n  key      %s\n\n", key.Key)
				}
			}
		}
	}
}
