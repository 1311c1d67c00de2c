package resources

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestGroups reads control groups as machines and containers show them.
func TestGroups(t *testing.T) {
	const unlimited = "9223372036854771712\n"
	for name, test := range map[string]struct {
		files map[string]string
		want  []group
	}{
		"none": {},
		"version 2, in a container": {map[string]string{
			"proc/self/cgroup":             "0::/\n",
			"sys/fs/cgroup/memory.max":     "1000\n",
			"sys/fs/cgroup/memory.current": "700\n",
			"sys/fs/cgroup/memory.stat":    "anon 300\nfile 350\nshmem 50\n",
		}, []group{{1000, 400}}},
		"version 2, nested": {map[string]string{
			"proc/self/cgroup":                               "0::/a.slice/b.service\n",
			"sys/fs/cgroup/a.slice/b.service/memory.max":     "max\n",
			"sys/fs/cgroup/a.slice/b.service/memory.current": "10\n",
			"sys/fs/cgroup/a.slice/memory.max":               "500\n",
			"sys/fs/cgroup/a.slice/memory.current":           "60\n",
			"sys/fs/cgroup/cgroup.controllers":               "memory\n",
		}, []group{{500, 60}}},
		"version 2, with memory.high": {map[string]string{
			"proc/self/cgroup":                "0::/a/b/c\n",
			"sys/fs/cgroup/a/b/c/memory.max":  "max\n",
			"sys/fs/cgroup/a/b/c/memory.high": "300\n",
			"sys/fs/cgroup/a/b/memory.max":    "1000\n",
			"sys/fs/cgroup/a/b/memory.high":   "800\n",
			"sys/fs/cgroup/a/memory.max":      "2000\n",
			"sys/fs/cgroup/a/memory.high":     "max\n",
		}, []group{{300, 0}, {800, 0}, {2000, 0}}},
		"version 1, beside version 2": {map[string]string{
			"proc/self/cgroup": "9:name=systemd:/\n4:cpu,memory:/docker/x\n0::/\n",
			"sys/fs/cgroup/memory/docker/x/memory.limit_in_bytes": "2000\n",
			"sys/fs/cgroup/memory/docker/x/memory.usage_in_bytes": "900\n",
			"sys/fs/cgroup/memory/docker/x/memory.stat":           "cache 1\ntotal_cache 100\ntotal_shmem 0\n",
			"sys/fs/cgroup/memory/docker/memory.limit_in_bytes":   unlimited,
			"sys/fs/cgroup/memory/memory.limit_in_bytes":          unlimited,
		}, []group{{2000, 800}}},
		"version 1, with the limit on a parent that the container cannot see": {map[string]string{
			"proc/self/cgroup":                           "4:memory:/ecs/task/container\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": unlimited,
			"sys/fs/cgroup/memory/memory.usage_in_bytes": "900\n",
			"sys/fs/cgroup/memory/memory.stat":           "hierarchical_memory_limit 536870912\nhierarchical_memsw_limit 5\ntotal_cache 100\n",
		}, []group{{512 << 20, 800}}},
		"version 1, with a lower limit on that parent": {map[string]string{
			"proc/self/cgroup":                           "4:memory:/ecs/task/container\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "2000\n",
			"sys/fs/cgroup/memory/memory.stat":           "hierarchical_memory_limit 1000\n",
		}, []group{{1000, 0}}},
		"version 1, without any limit": {map[string]string{
			"proc/self/cgroup":                           "4:memory:/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": unlimited,
			"sys/fs/cgroup/memory/memory.stat":           "hierarchical_memory_limit " + unlimited,
		}, nil},
		"version 1, in a container that sees its path from outside": {map[string]string{
			"proc/self/cgroup":                           "4:memory:/docker/x\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "2000\n",
			"sys/fs/cgroup/memory/memory.usage_in_bytes": "900\n",
		}, []group{{2000, 900}}},
	} {
		root := t.TempDir()
		for path, text := range test.files {
			path = filepath.Join(root, path)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := groupsOf(root); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

func TestGoLimit(t *testing.T) {
	for _, test := range []struct {
		name       string
		given      int64
		machine    group
		groups     []group
		held, want int64
	}{
		{"nothing is known", 0, group{}, nil, 10, 0},
		{"a machine", 0, group{10_000, 0}, nil, 10, 9_000},
		{"a machine, of which sockets take a part", 0, group{10_000, 3_000}, nil, 1_000, 7_000},
		{"other programs fill the machine", 0, group{10_000, 9_500}, nil, 500, 5_000},
		{"given", 500, group{10_000, 0}, nil, 10, 500},
		{"a group, of which sockets take a part", 0, group{10_000, 9_000}, []group{{1000, 300}}, 200, 800},
		{"given as much as the group has", 1000, group{10_000, 9_000}, []group{{1000, 300}}, 200, 800},
		{"given less", 600, group{10_000, 9_000}, []group{{1000, 300}}, 200, 600},
		{"the outer group has less", 0, group{10_000, 9_000}, []group{{1000, 200}, {800, 200}}, 200, 720},
		{"others fill the group", 0, group{10_000, 9_000}, []group{{1000, 950}}, 100, 500},
	} {
		if got := goLimit(test.given, test.groups, test.machine, test.held); got != test.want {
			t.Errorf("%s: %d, want %d", test.name, got, test.want)
		}
	}
}

func TestMachine(t *testing.T) {
	for text, want := range map[string]group{
		"MemTotal:       1000 kB\nMemFree:         100 kB\nMemAvailable:    600 kB\nHugePages_Total:       0\n": {1000 << 10, 400 << 10},
		"MemTotal:       1000 kB\nMemFree:         100 kB\n":                                                    {limit: 1000 << 10},
		"": {},
	} {
		root := t.TempDir()
		if err := os.Mkdir(filepath.Join(root, "proc"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, "proc/meminfo"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := machineOf(root); got != want {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}
