package uring

import (
	"testing"

	"golang.org/x/sys/unix"

	"ringlog/engine/disk"
)

// watchedRing notes the flags of the reads that go through it.
type watchedRing struct {
	Ring
	reads []uint8
	write Entry // the last one
}

func (r *watchedRing) Push(e Entry) {
	if e.Opcode == opRead {
		r.reads = append(r.reads, e.EntryFlags)
	}
	if e.Opcode == opWrite {
		r.write = e
	}
	r.Ring.Push(e)
}

// The first read of a file may have to find out where its blocks are, by another read. The owner's thread, which has all others
// to serve, leaves that to the kernel's workers; from then on, and for a file too small for that, a read is submitted directly.
func TestOwnerDoesNotWaitForTheMapOfAFile(t *testing.T) {
	d, watched := openWatched(t)
	defer closeDisk(t, d)
	for _, c := range []struct {
		name  string
		bytes int64
		want  []uint8 // flags of three reads
	}{
		{"large", mappedBytesMax + disk.BlockBytes, []uint8{entryAsync, 0, 0}},
		{"small", mappedBytesMax, []uint8{0, 0, 0}},
	} {
		made := must(t, d, &disk.Operation{Kind: disk.Open, Path: c.name, Flags: disk.Create})
		must(t, d, &disk.Operation{Kind: disk.Preallocate, File: made.File, Length: c.bytes})
		must(t, d, &disk.Operation{Kind: disk.Close, File: made.File})

		file := must(t, d, &disk.Operation{Kind: disk.Open, Path: c.name}).File
		watched.reads = nil
		for range c.want {
			must(t, d, &disk.Operation{Kind: disk.Read, File: file, Buffer: disk.AlignedBytes(disk.BlockBytes)})
		}
		if string(watched.reads) != string(c.want) {
			t.Errorf("%s file: reads have the flags %v, want %v", c.name, watched.reads, c.want)
		}
		must(t, d, &disk.Operation{Kind: disk.Close, File: file})
	}
}

func openWatched(t *testing.T) (disk.Disk, *watchedRing) {
	if err := Probe(); err != nil {
		t.Skipf(noRing, err)
	}
	var watched *watchedRing
	maker := Maker{Name: "watched", New: func(entries int) (Ring, error) {
		r, err := own.New(entries)
		watched = &watchedRing{Ring: r}
		return watched, err
	}}
	d, err := Over(maker, t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	return d, watched
}

func TestDurableWriteGoesToAWorkerUnlessItMayBlock(t *testing.T) {
	d, watched := openWatched(t)
	defer closeDisk(t, d)
	file := must(t, d, &disk.Operation{Kind: disk.Open, Path: "journal", Flags: disk.Create}).File
	for flags, want := range map[disk.Flags]uint8{disk.Durable: entryAsync, disk.Durable | disk.MayBlock: 0} {
		must(t, d, &disk.Operation{Kind: disk.Write, Flags: flags, File: file, Buffer: disk.AlignedBytes(disk.BlockBytes)})
		if e := watched.write; e.Flags != unix.RWF_DSYNC || e.EntryFlags != want {
			t.Errorf("a write with flags %#x was submitted as %+v", flags, e)
		}
	}
}
