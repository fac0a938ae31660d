package readcache

import (
	"encoding/binary"
	"os"
	"reflect"
	"testing"
)

const needsPageFlags = "needs root, and a kernel that shows page frames and keeps the cache resident; runs as root on an idle machine"

// activeShare returns the share of the cache's pages that the kernel has on its active list.
func (c *testCache) activeShare(t *testing.T) float64 {
	const present, frameMask, active, tail = 1 << 63, 1<<55 - 1, 1 << 6, 1 << 16
	c.copier.activateReread()
	entry := func(path string) func(index uint64) uint64 {
		file, err := os.Open(path)
		if err != nil {
			t.Skip(needsPageFlags)
		}
		t.Cleanup(func() { file.Close() })
		return func(index uint64) uint64 {
			var word [8]byte
			if _, err := file.ReadAt(word[:], int64(index)*8); err != nil {
				t.Fatal(err)
			}
			return binary.NativeEndian.Uint64(word[:])
		}
	}
	frameOf, flagsOf := entry("/proc/self/pagemap"), entry("/proc/kpageflags")
	var pages, found, flags uint64
	for at := 0; at < len(c.memory.bytes); at += os.Getpagesize() {
		frame := frameOf(uint64(reflect.ValueOf(&c.memory.bytes[at]).Pointer()) / uint64(os.Getpagesize()))
		if frame&present == 0 || frame&frameMask == 0 {
			t.Skip(needsPageFlags)
		}
		if own := flagsOf(frame & frameMask); own&tail == 0 {
			flags = own
		}
		pages++
		if flags&active != 0 {
			found++
		}
	}
	return float64(found) / float64(pages)
}

func TestOnlyBytesThatAreReadTwiceJoinTheWorkingSet(t *testing.T) {
	const slabs = 8
	data := content(1, slabs*slabBytes)
	for source, hitsForOneRead := range map[Source]int{Loaded: 0, Appended: 1} {
		c := newTestCache(t, slabs)
		defer c.Close()
		for use := range 3 { // later files reuse the active pages
			f := new(File)
			for range 1 + hitsForOneRead {
				c.scan(t, source, f, data)
			}
			if share := c.activeShare(t); share > 0.2 {
				t.Errorf("source %d, file %d: %.2f of the pages are active after one read", source, use, share)
			}
			c.scan(t, source, f, data)
			if share := c.activeShare(t); share < 0.5 {
				t.Errorf("source %d, file %d: %.2f of the pages are active after two reads", source, use, share)
			}
			c.Drop(f)
		}
	}
}
