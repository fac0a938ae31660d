package uring

import (
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// watchTag is the user data of the first watch.
	watchTag = wakerTag + 1
	// entriesPerWatch limits the share of the ring that watches take.
	entriesPerWatch = 8
)

type watch struct {
	descriptor int
	ready      func() bool // nil when unused
	started    bool
	slot       uint32 // held once started, which reserves a submission entry
}

// Watch implements disk.Watcher.
func (d *Disk) Watch(descriptor int, ready func() (again bool)) {
	i := slices.IndexFunc(d.watches, func(w watch) bool { return w.ready == nil })
	if i >= 0 {
		d.watches[i] = watch{descriptor: descriptor, ready: ready}
	}
}

func (d *Disk) startWatches() {
	for i := range d.watches {
		if w, last := &d.watches[i], len(d.free)-1; w.ready != nil && !w.started && last >= 0 {
			w.started, w.slot, d.free = true, d.free[last], d.free[:last]
			d.armWatch(i)
		}
	}
}

// armWatch uses a one-shot poll, because a multishot poll is edge-triggered.
func (d *Disk) armWatch(i int) {
	d.rearmed++
	d.ring.Push(Entry{Opcode: opPollAdd, FD: int32(d.watches[i].descriptor), Flags: unix.POLLIN, UserData: watchTag + uint64(i)})
}

func (d *Disk) onWatch(i int, result int32) {
	if result >= 0 && d.watches[i].started && d.watches[i].ready() {
		d.armWatch(i)
	} else {
		d.endWatch(i)
	}
}

func (d *Disk) endWatch(i int) {
	if d.watches[i].started {
		d.free = append(d.free, d.watches[i].slot)
	}
	d.watches[i] = watch{}
}
