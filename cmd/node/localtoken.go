package node

import (
	"crypto/rand"
	"os"
	"path/filepath"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/control"
)

// loadLocalToken returns the admin token of a node that has no configured one. If its file cannot be written, for example on a full disk,
// the node still serves clients, and its admin listener stays closed.
func (n *Node) loadLocalToken() control.LocalToken {
	file, err := n.localTokenFile()
	token := ""
	if err == nil {
		token, err = config.KeepToken(file)
	}
	if err != nil {
		n.log.Error("cannot save a generated admin token, so the admin API refuses all requests; correct the cause and restart the node, or set admin.tokens", "err", err)
		return control.LocalToken{Token: rand.Text()}
	}
	n.log.Info("using a generated admin token; to sign in to the dashboard, run: innkeeper dashboard", "file", file)
	return control.LocalToken{Token: token, File: file}
}

// localTokenFile returns a path in the data directory. A node without one gets a private directory, which Run removes.
func (n *Node) localTokenFile() (string, error) {
	dir := n.cfg.Node.DataDir
	if !n.ownsDisk {
		var err error
		dir, err = os.MkdirTemp(n.opts.RuntimeDir, "innkeeper-")
		if err != nil {
			return "", err
		}
		n.tokenDir.Store(&dir)
	}
	return filepath.Abs(filepath.Join(dir, control.TokenFileName))
}

func (n *Node) removeTokenDir() {
	if dir := n.tokenDir.Load(); dir != nil {
		_ = os.RemoveAll(*dir) // a token that is left behind is no longer valid
	}
}
