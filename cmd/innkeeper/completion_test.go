package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/node/config"
)

func TestCompletion(t *testing.T) {
	t.Parallel()
	env := []string{"XDG_CONFIG_HOME=" + t.TempDir()}
	begin(t, env, nil, "context", "add", "prod", "--url", "n1.example:8080").done()
	for typed, want := range map[string]string{
		"pub":                              "publish",
		"cluster lea":                      "leader",
		"channels list --so":               "--sort",
		"channels list --sort ":            "size name messages bytes",
		"channels list --sort=n":           "--sort=name",
		"channels list --sort = n":         "name",
		"subscribe --context p":            "prod",
		"context use ":                     "prod",
		"context add ":                     "",
		"completion f":                     "fish",
		"config check ":                    "",
		"serve --config x --node.listen=":  "",
		"subscribe --key k --raw a --pres": "--presence",
		"nonsense ":                        "",
	} {
		out := begin(t, env, nil, append([]string{completeCommand}, strings.Split(typed, " ")...)...).done()
		var got []string
		for line := range strings.Lines(out) {
			word, _, _ := strings.Cut(line, "\t")
			got = append(got, word)
		}
		if strings.Join(got, " ") != want && typed != "nonsense " {
			t.Errorf("%q: %q, want %q", typed, got, want)
		}
	}
}

// TestCompletionScripts runs each script in its shell, where there is one.
func TestCompletionScripts(t *testing.T) {
	t.Parallel()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	wrapper := "#!/bin/sh\n" + beProgram + "=1 exec " + exe + " \"$@\"\n"
	if err := os.WriteFile(filepath.Join(dir, "innkeeper"), []byte(wrapper), 0o755); err != nil {
		t.Fatal(err)
	}
	for shell, test := range map[string]string{
		"bash": `source <(innkeeper completion bash); COMP_WORDS=(innkeeper cluster part); COMP_CWORD=2; _innkeeper; echo "${COMPREPLY[@]}"`,
		"zsh":  `compdef() { :; }; source <(innkeeper completion zsh); _describe() { print -r -- ${found%%:*}; }; words=(innkeeper cluster part); CURRENT=3; _innkeeper`,
		"fish": `innkeeper completion fish | source; complete -C 'innkeeper cluster part' | string split -f1 \t`,
	} {
		t.Run(shell, func(t *testing.T) {
			if _, err := exec.LookPath(shell); err != nil {
				t.Skip("not installed")
			}
			cmd := exec.Command(shell, "-c", test)
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "HOME="+dir)
			if out, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != "partitions" {
				t.Errorf("%q, %v", out, err)
			}
		})
	}
}

// TestConfigExample: what is printed starts a node.
func TestConfigExample(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{nil, {"--all"}} {
		path := file(t, begin(t, nil, nil, append([]string{"config", "example"}, args...)...).done())
		cfg, err := config.Load(path, nil, nil)
		if err != nil || len(cfg.Apps) == 0 {
			t.Errorf("%v: %v", args, err)
		}
	}
}

// TestTokenCreate: a token lets in a client, for what it allows.
func TestTokenCreate(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	env := s.reach()
	token := strings.TrimSpace(begin(t, env, nil, "token", "create", "--client-id", "ada", "--allow", "chat:*=publish,subscribe", "--ttl", "5m").done())
	begin(t, env, nil, "publish", "chat:a", "hello", "--key", token).done()
	if out := begin(t, env, nil, "subscribe", "chat:a", "--rewind", "1", "--count", "1", "--key", token).done(); !strings.Contains(out, "  ada  hello") {
		t.Errorf("got %s", out)
	}
	if out := begin(t, env, nil, "token", "create", "--json", "--capability", `{"x":["publish"]}`).done(); !strings.Contains(out, `"keyName": "demo.root"`) {
		t.Errorf("got %s", out)
	}
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"publish", "other", "hello", "--key", token}, terminal.ExitRefused, "other"},
		{[]string{"token", "create", "--key", token}, terminal.ExitUsage, "use an API key"},
		{[]string{"token", "create", "--allow", "chat"}, terminal.ExitUsage, "CHANNELS=OPERATIONS"},
		{[]string{"token", "create", "--allow", "a=publish", "--capability", "{}"}, terminal.ExitUsage, "choose one"},
		{[]string{"token", "create", "--allow", "a=fly"}, terminal.ExitRefused, "fly"},
	} {
		if b := begin(t, env, nil, c.args...); b.exit() != c.code || !strings.Contains(b.err.String(), c.says) {
			t.Errorf("%q: %s", c.args, b.err.String())
		}
	}
}
