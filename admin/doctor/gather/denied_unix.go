//go:build unix

package gather

import (
	"io/fs"
	"syscall"
)

// ownerID returns the number of the user to whom a file belongs.
func ownerID(info fs.FileInfo) (id int, ok bool) {
	state, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return int(state.Uid), true
}
