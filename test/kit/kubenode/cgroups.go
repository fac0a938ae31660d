package kubenode

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const cgroupRoot = "/sys/fs/cgroup"

func hasCgroupV1() bool {
	_, err := os.Stat(cgroupRoot + "/memory/tasks")
	return err == nil
}

// createCgroups creates a group below this process's own in each hierarchy, so existing limits still apply. It returns
// the directories that it created, also with an error. It creates none without cgroup v1.
func createCgroups(name string) (groups []string, err error) {
	if !hasCgroupV1() {
		return nil, nil
	}
	memberships, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(memberships)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // number, controllers, path
		hierarchy := cmp.Or(strings.TrimPrefix(fields[1], "name="), "unified")
		group := filepath.Join(cgroupRoot, hierarchy, fields[2], name)
		err := os.Mkdir(group, 0o755)
		if errors.Is(err, fs.ErrNotExist) { // the hierarchy is not mounted
			continue
		}
		if err != nil {
			return groups, err
		}
		groups = append(groups, group)
		if err := configureCgroup(group, strings.Split(hierarchy, ",")); err != nil {
			return groups, err
		}
	}
	return groups, nil
}

func configureCgroup(group string, controllers []string) error {
	if slices.Contains(controllers, "cpu") {
		// By default, the whole cluster would have the weight of one thread on a busy machine.
		if err := os.WriteFile(group+"/cpu.shares", []byte("8192"), 0); err != nil {
			return err
		}
	}
	if !slices.Contains(controllers, "cpuset") {
		return nil
	}
	for _, file := range []string{"cpuset.cpus", "cpuset.mems"} { // no process can join while they are empty
		inherited, err := os.ReadFile(filepath.Join(group, "..", file))
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(group, file), inherited, 0); err != nil {
			return err
		}
	}
	return nil
}

// removeCgroups retries until the last process has ended.
func removeCgroups(groups []string) (err error) {
	for _, group := range groups {
		err = errors.Join(err, Await(func() error { return removeCgroup(group) }))
	}
	return err
}

func removeCgroup(group string) error {
	entries, err := os.ReadDir(group)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		if err := removeCgroup(filepath.Join(group, entry.Name())); err != nil {
			return err
		}
	}
	return os.Remove(group)
}
