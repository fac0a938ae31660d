package podman

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// removeCgroups removes the groups of the pods and containers in a Podman event log. With cgroup v1, Podman leaves
// some for every pod. An interrupted test also leaves those of its containers.
func removeCgroups(eventLog string) {
	events, _ := os.ReadFile(eventLog) // missing if nothing ran
	owner := regexp.MustCompile(`/libpod_parent/(?:libpod-)?([0-9a-f]{64})`)
	var groups []string
	_ = filepath.WalkDir("/sys/fs/cgroup", func(path string, entry fs.DirEntry, err error) error {
		if id := owner.FindStringSubmatch(path); err == nil && entry.IsDir() && id != nil && strings.Contains(string(events), id[1]) {
			groups = append(groups, path)
		}
		return nil
	})
	for _, group := range slices.Backward(groups) {
		_ = os.Remove(group) // fails while it has processes
	}
}
