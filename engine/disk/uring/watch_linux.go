package uring

import (
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// watchTag is the user data of the first watch.
	watchTag = wakerTag + 1
	// entriesPerWatch sets the share of the ring that is reserved for watches.
	entriesPerWatch = 32
)

type watch struct {
	descriptor int
	ready      func() bool // nil when unused
}

// Watch implements disk.Watcher.
func (d *Disk) Watch(descriptor int, ready func() (again bool)) {
	i := slices.IndexFunc(d.watches, func(w watch) bool { return w.ready == nil })
	if i >= 0 && !d.closed && d.broken == nil {
		d.watches[i] = watch{descriptor, ready}
		d.armWatch(i)
	}
}

// armWatch uses a one-shot poll, because a multishot poll is edge-triggered.
func (d *Disk) armWatch(i int) {
	d.ring.Push(Entry{Opcode: opPollAdd, FD: int32(d.watches[i].descriptor), Flags: unix.POLLIN, UserData: watchTag + uint64(i)})
}

func (d *Disk) onWatch(i int, result int32) {
	if result >= 0 && d.watches[i].ready() {
		d.armWatch(i)
	} else {
		d.watches[i] = watch{}
	}
}
