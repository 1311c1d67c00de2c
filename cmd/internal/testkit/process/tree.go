package process

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
)

// Tree returns a process and its descendants, parents first. It needs Linux's /proc.
func Tree(root int) []int {
	children := map[string][]int{}
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		stat, _ := os.ReadFile(file)
		if fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:]); len(fields) > 1 {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			children[string(fields[1])] = append(children[string(fields[1])], pid)
		}
	}
	tree := []int{root}
	for i := 0; i < len(tree); i++ {
		tree = append(tree, children[strconv.Itoa(tree[i])]...)
	}
	return tree
}
