package fsinfo

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
)

// Place identifies a directory in two ways. Both are 0 if it cannot be examined.
//
// place survives reboots, renames and a move of the volume to another machine or container. It differs for a copy of the
// files, but not for a block-level clone. mount also differs for a clone, and lasts only while the volume stays
// attached to the running kernel.
func Place(directory string) (place, mount uint64) {
	id, err := identify(directory)
	if err != nil {
		return 0, 0
	}
	boot, err := bootID()
	if err != nil {
		boot = fmt.Sprint(rand.Uint64()) // every start counts as a reboot
	}
	hash := fnv.New64a()
	fmt.Fprintln(hash, id.inode, id.bornNanos)
	place = hash.Sum64()
	fmt.Fprintln(hash, id.device, boot, attachment(directory, id.device))
	return place, hash.Sum64()
}

// fileID has no creation time if the file system records none.
type fileID struct {
	device, inode uint64
	bornNanos     int64
}
