//go:build !unix

package gather

import "io/fs"

// ownerID knows no owners here.
func ownerID(fs.FileInfo) (id int, ok bool) { return 0, false }
