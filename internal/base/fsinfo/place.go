package fsinfo

import (
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
)

// Place identifies a directory on a machine. It survives restarts and reboots, and differs for a copy, unless that is
// a block-level one at the same path on a machine with the same id. It is 0 if the directory cannot be examined.
func Place(directory string) uint64 {
	path, err := filepath.Abs(directory)
	if err != nil || directory == "" {
		return 0
	}
	inode, born, err := identify(path)
	if err != nil {
		return 0
	}
	machine, _ := os.ReadFile("/etc/machine-id") // many systems and containers have none
	hash := fnv.New64a()
	fmt.Fprintln(hash, path, inode, born, string(machine))
	return hash.Sum64()
}
