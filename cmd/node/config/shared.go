package config

// OverrideFromFile is Override with a file between base and the variables. It ignores the file's node section and cluster.id, which
// the caller chooses. If the file has apps, they replace those of base, and ownApps is true.
func OverrideFromFile(base Config, path string, environ []string, flags map[string]string) (cfg Config, ownApps bool, err error) {
	text, err := readConfig(path)
	if err != nil {
		return cfg, false, err
	}
	if _, err := generate(text, environ); err != nil {
		return cfg, false, err
	}
	ps := &problems{from: map[string]string{}, meant: map[string]bool{}}
	k, consumed, err := parseLayers(invent, nil, path, text, environ, ps)
	if err != nil {
		return cfg, false, err
	}
	k.Delete("node")
	k.Delete("cluster.id")
	ownApps = k.Get("apps") != nil
	if ownApps {
		base.Apps = nil
	}
	base.complete()
	cfg, _, err = merge(k, base, path, environ, flags, ps, consumed)
	return cfg, ownApps, err
}
