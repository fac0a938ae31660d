package crash

import (
	"bytes"
	"slices"

	"ringlog/engine/disk"
)

// mapping is the memory of a mapped file. A changed page counts as a completed write.
type mapping struct {
	file   *inode
	memory []byte
}

// mapFile creates the file of a Map.
func (w *world) mapFile(r *request) (*inode, error) {
	open := *r
	open.flags = disk.Create | disk.Truncate
	file, err := w.open(&open)
	if err != nil {
		return nil, err
	}
	return file, w.add(file, effect{kind: sized, length: r.length})
}

// completeMapping gives a successful Map its memory, or ends the mapping of an Unmap.
func (m *machine) completeMapping(op *disk.Operation, file *inode) {
	switch op.Kind {
	case disk.Map:
		op.Buffer = disk.AlignedBytes(int(op.Length))
		m.mappings = append(m.mappings, mapping{file, op.Buffer})
	case disk.Unmap:
		m.mappings = slices.DeleteFunc(m.mappings, func(x mapping) bool { return &x.memory[0] == &op.Buffer[0] })
	}
}

// storeMapped brings the files up to date with their mappings.
func (d *Disk) storeMapped() {
	var zeros page
	for _, m := range d.machine.mappings {
		for at := int64(0); at < int64(len(m.memory)); at += disk.BlockBytes {
			stored, current := m.file.live.pages[at/disk.BlockBytes], m.memory[at:at+disk.BlockBytes]
			if stored == nil {
				stored = &zeros
			}
			if !bytes.Equal(stored[:], current) {
				_ = d.world.store(m.file, current, at, nil, false) // the space is allocated
			}
		}
	}
}
