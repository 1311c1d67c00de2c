package applied

// FromFiles reports whether a row of Table only records the nodes' configuration files, and not apps that an operator has applied.
func FromFiles(key string, value []byte) bool {
	if key != KeyApps {
		return true
	}
	apps, err := decode(value)
	return err == nil && apps.FromFile()
}
