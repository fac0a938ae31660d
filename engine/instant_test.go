package engine

import (
	"io/fs"
	"time"

	"ringlog/engine/disk"
)

// instantDisk finishes every operation at the next Wait and keeps nothing, or files by
// their numbers: what is left to measure is the engine.
type instantDisk struct {
	content map[disk.File][]byte // nil: nothing is kept
	queued  []*disk.Operation
	files   disk.File
	flown   int
}

func (d *instantDisk) Submit(op *disk.Operation) {
	op.Done, op.Err = 0, nil
	switch op.Kind {
	case disk.Write, disk.Read:
		op.Done = op.Bytes()
		if d.content != nil {
			d.move(op)
		}
	case disk.Open:
		if op.Flags&disk.Create == 0 {
			op.Fail(op.Path, fs.ErrNotExist)
		}
		d.files++
		op.File, op.Length = d.files, 0
	case disk.ReadDirectory:
		op.Entries = nil
	}
	d.queued = append(d.queued, op)
	d.flown++
}

// move copies between the file of op and its buffer.
func (d *instantDisk) move(op *disk.Operation) {
	file, end := d.content[op.File], int(op.Offset)+op.Bytes()
	if len(file) < end {
		file = append(file, make([]byte, end-len(file))...)
		d.content[op.File] = file
	}
	if op.Kind == disk.Write {
		at := int(op.Offset) + copy(file[op.Offset:], op.Buffer)
		for _, more := range op.More {
			at += copy(file[at:], more)
		}
	} else {
		copy(op.Buffer, file[op.Offset:end])
	}
}

func (d *instantDisk) Wait(finished []*disk.Operation, _ time.Duration) ([]*disk.Operation, error) {
	finished = append(finished, d.queued...)
	d.queued = d.queued[:0]
	return finished, nil
}

func (d *instantDisk) Wake()               {}
func (d *instantDisk) InFlight() int       { return len(d.queued) }
func (d *instantDisk) DurableWrites() bool { return false }
func (d *instantDisk) Info() disk.Info     { return disk.Info{Name: "instant"} }
func (d *instantDisk) Close() error        { return nil }
