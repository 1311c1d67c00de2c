package resources

// descriptorLimit returns the number of handles that Windows allows a process.
func descriptorLimit() (int, error) { return 1 << 24, nil }
