package cli

import (
	"fmt"
	"net/http"
	"text/tabwriter"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/auth"
)

type BlocksCmd struct {
	List   blocksListCmd   `cmd:"" help:"List the blocked users of an app."`
	Create blocksCreateCmd `cmd:"" help:"Disconnect a user in all protocols, and refuse new connections."`
	Delete blocksDeleteCmd `cmd:"" help:"Allow a blocked user to connect again."`
}

func showBlocks(env terminal.Env, f controlFlags, method string, change any, path ...string) error {
	body, err := f.steer(env, method, change, path...)
	if err != nil {
		return err
	}
	return drawBlocks(env, f, body)
}

func drawBlocks(env terminal.Env, f controlFlags, body []byte) error {
	if f.JSON {
		_, err := env.Stdout.Write(body)
		return err
	}
	blocks, err := decodeList[auth.Block](f, body)
	if err != nil {
		return err
	}
	out := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "USER\tSINCE\tUNTIL")
	for _, b := range blocks {
		until := "-"
		if b.ExpiresMs != 0 {
			until = time.UnixMilli(b.ExpiresMs).UTC().Format(time.RFC3339)
		}
		fmt.Fprintf(out, "%s\t%s\t%s\n", terminal.Printable(b.User), time.UnixMilli(b.CreatedMs).UTC().Format(time.RFC3339), until)
	}
	return out.Flush()
}

type blocksListCmd struct {
	controlFlags
	listFlags
	App string `arg:"" help:"App ID."`
}

func (blocksListCmd) Help() string { return "Example:\n  innkeeper blocks list shop" }

// Run lists the blocks.
func (c blocksListCmd) Run(env terminal.Env) error {
	return c.list(env, c.listFlags, nil, func(body []byte) error { return drawBlocks(env, c.controlFlags, body) }, "apps", c.App, "blocks")
}

type blockArgs struct {
	controlFlags
	App  string `arg:"" help:"App ID."`
	User string `arg:"" filled:"" help:"Ably's clientId, Centrifugo's user or Pusher's user_id."`
}

type blocksCreateCmd struct {
	blockArgs
	For string `filled:"" placeholder:"DURATION" help:"Duration of the block, such as 24h. Default: until it is deleted."`
}

func (blocksCreateCmd) Help() string {
	return `The command returns when all nodes have applied the block. It replaces an earlier block of the user.

Examples:
  innkeeper blocks create shop mallory
  innkeeper blocks create shop 7 --for 24h`
}

// Run blocks the user.
func (c blocksCreateCmd) Run(env terminal.Env) error {
	return showBlocks(env, c.controlFlags, http.MethodPut, map[string]string{"duration": c.For}, "apps", c.App, "blocks", c.User)
}

type blocksDeleteCmd struct{ blockArgs }

func (blocksDeleteCmd) Help() string { return "Example:\n  innkeeper blocks delete shop mallory" }

// Run removes the block.
func (c blocksDeleteCmd) Run(env terminal.Env) error {
	_, err := c.steer(env, http.MethodDelete, nil, "apps", c.App, "blocks", c.User)
	return err
}
