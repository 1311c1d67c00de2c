package resources

import "os"

const (
	// descriptorsMin is the least limit that a node starts with. It has some 20 descriptors open by itself and 6 for each
	// other node.
	descriptorsMin = 64
	// descriptorsFew is a limit below which an operator probably does not know that it also limits the clients.
	descriptorsFew = 1024
	// The reserve is what stays free beside the descriptors that are open for other things than clients: for snapshots of the
	// log, new links, requests to webhooks, and the admin listener.
	reserveMin, reserveMax = 24, 512
)

// socketsMax is how many sockets of clients fit below a limit of descriptors, of which so many are open for other things.
func socketsMax(limit, others int) int {
	reserve := min(max(limit/16, reserveMin), reserveMax)
	return max(limit-others-reserve, 0)
}

// openDescriptors counts what is open. Linux knows the number without listing them since 6.2.
func openDescriptors() (int, error) {
	const dir = "/proc/self/fd"
	if info, err := os.Stat(dir); err == nil && info.Size() > 0 {
		return int(info.Size()), nil
	}
	f, err := os.Open(dir)
	if err != nil {
		f, err = os.Open("/dev/fd")
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	names, err := f.Readdirnames(-1)
	return len(names) - 1, err // without f
}
