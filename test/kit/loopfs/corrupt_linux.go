package loopfs

import (
	"bytes"
	"errors"
)

// Corrupt changes the first block of the device that has this content, while the file system is unmounted.
func (f *FileSystem) Corrupt(block []byte) {
	f.t.Helper()
	if err := f.unmount(); err != nil {
		f.t.Fatal(err)
	}
	found := make([]byte, len(block))
	for at := int64(0); ; at += int64(len(block)) {
		if _, err := f.loop.ReadAt(found, at); err != nil {
			f.t.Fatalf("loopfs: find the block: %v", err)
		}
		if bytes.Equal(found, block) {
			found[0]++
			_, err := f.loop.WriteAt(found, at)
			if err = errors.Join(err, f.loop.Sync(), f.mount()); err != nil {
				f.t.Fatal(err)
			}
			return
		}
	}
}
