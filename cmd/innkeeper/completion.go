package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

func (completionCmd) Help() string {
	return `The script completes commands, flags, flag values and context names.

Examples:
  source <(innkeeper completion bash)      # in ~/.bashrc
  source <(innkeeper completion zsh)       # in ~/.zshrc, after compinit
  innkeeper completion fish | source       # in ~/.config/fish/config.fish`
}

// completeCommand is the hidden command that the scripts call: innkeeper __complete WORD…, the last one being typed.
const completeCommand = "__complete"

// completions are the scripts. Where the program knows nothing, names of files are completed.
var completions = map[string]string{
	"bash": `_innkeeper() {
	local IFS=$'\n'
	COMPREPLY=($(innkeeper __complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null | cut -f 1))
}
complete -o default -F _innkeeper innkeeper
`,
	"zsh": `#compdef innkeeper
_innkeeper() {
	local line
	local -a found
	for line in "${(@f)$(innkeeper __complete "${(@)words[2,CURRENT]}" 2>/dev/null)}"; do
		[[ -n $line ]] && found+=("${${line%%$'\t'*}//:/\\:}:${line#*$'\t'}")
	done
	if (( $#found )); then _describe innkeeper found; else _files; fi
}
compdef _innkeeper innkeeper
`,
	"fish": `function __innkeeper_complete
	set -l found (innkeeper __complete (commandline -opc)[2..] (commandline -ct) 2>/dev/null)
	if test (count $found) -gt 0
		printf '%s\n' $found
	else
		__fish_complete_path (commandline -ct)
	end
end
complete -c innkeeper -f -a '(__innkeeper_complete)'
`,
}

// Run prints the script of a shell.
func (c completionCmd) Run(env terminal.Env) error {
	_, err := io.WriteString(env.Stdout, completions[c.Shell])
	return err
}

// candidate is a word that may stand next, with what it means.
type candidate struct{ word, help string }

// complete prints what the last of words may become, one a line.
func complete(env terminal.Env, app *kong.Application, words []string) {
	if len(words) == 0 {
		words = []string{""}
	}
	for _, c := range candidates(env, app, words) {
		help, _, _ := strings.Cut(c.help, "\n")
		fmt.Fprintf(env.Stdout, "%s\t%s\n", c.word, help)
	}
}

// candidates walks down the commands that are typed already.
func candidates(env terminal.Env, app *kong.Application, words []string) []candidate {
	last := words[len(words)-1]
	node, flags, args := app.Node, slices.Clone(app.Flags), 0
	var pending *kong.Flag // waits for its value
	for _, word := range words[:len(words)-1] {
		switch {
		case word == "=" && pending != nil: // bash splits there
		case pending != nil:
			pending = nil
		case strings.HasPrefix(word, "-"):
			if flag := flagOf(flags, word); flag != nil && !flag.IsBool() && !strings.Contains(word, "=") {
				pending = flag
			}
		default:
			i := slices.IndexFunc(node.Children, func(n *kong.Node) bool { return n.Name == word })
			if i < 0 {
				args++
				continue
			}
			node, args = node.Children[i], 0
			flags = append(flags, node.Flags...)
		}
	}
	var all []candidate
	name, _, cut := strings.Cut(last, "=")
	switch {
	case pending != nil:
		if last == "=" {
			last = ""
		}
		all = values(env, pending.Value, pending.Name)
	case cut && strings.HasPrefix(last, "-"):
		if flag := flagOf(flags, name); flag != nil {
			for _, c := range values(env, flag.Value, flag.Name) {
				all = append(all, candidate{name + "=" + c.word, c.help})
			}
		}
	case strings.HasPrefix(last, "-"):
		for _, f := range flags {
			if !f.Hidden || strings.Contains(f.Name, ".") { // dev hides its settings only to keep --help short
				all = append(all, candidate{"--" + f.Name, f.Help})
			}
		}
	case len(node.Children) > 0:
		for _, child := range node.Children {
			if !child.Hidden {
				all = append(all, candidate{child.Name, child.Help})
			}
		}
	case args < len(node.Positional):
		kind := ""
		if node.Parent != nil && node.Parent.Name == "context" && node.Name != "add" {
			kind = "context"
		}
		all = values(env, node.Positional[args], kind)
	}
	return slices.DeleteFunc(all, func(c candidate) bool { return !strings.HasPrefix(c.word, last) })
}

func flagOf(flags []*kong.Flag, word string) *kong.Flag {
	name, _, _ := strings.Cut(word, "=")
	i := slices.IndexFunc(flags, func(f *kong.Flag) bool { return "--"+f.Name == name || f.Short != 0 && "-"+string(f.Short) == name })
	if i < 0 {
		return nil
	}
	return flags[i]
}

// values are those of an enumeration, or the names of contexts.
func values(env terminal.Env, v *kong.Value, kind string) (all []candidate) {
	if kind == "context" {
		f, err := apiclient.LoadContexts(env)
		if err != nil {
			return nil
		}
		for _, name := range slices.Sorted(maps.Keys(f.Contexts)) {
			all = append(all, candidate{name, f.Contexts[name].URL})
		}
		return all
	}
	if v.Enum == "" {
		return nil
	}
	for _, word := range v.EnumSlice() {
		if word != "" {
			all = append(all, candidate{word, ""})
		}
	}
	return all
}
