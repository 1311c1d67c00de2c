package disk

import "innkeeper/raftstore/internal/fsm"

// ReadTables returns the node ID and some tables from the data directory of a stopped node. The rows include the node's last entries, which
// may not be committed, and rows that have expired. A new directory has none.
func ReadTables(path string, names ...string) (node string, rows map[string][]fsm.Row, err error) {
	if IsNew(path) {
		return "", nil, nil
	}
	source, unlock, err := openStopped(path)
	if err != nil {
		return "", nil, err
	}
	rows = map[string][]fsm.Row{}
	for _, name := range names {
		if table := source.state.Tables().View(name); table.Version() > 0 {
			rows[name] = table.Rows()
		}
	}
	return source.manifest.node, rows, unlock()
}
