package crash

import "ringlog/engine/disk"

// stat carries out a disk.Stat. Files have no modification time, because the disk has no clock.
func (d *Disk) stat(files []disk.FileStatus) {
	for i := range files {
		file, err := d.world.find(files[i].Path)
		files[i] = disk.FileStatus{Path: files[i].Path, Err: err}
		if err == nil {
			files[i].Inode, files[i].Bytes = d.world.numberOf(file), file.live.size
		}
	}
}

// numberOf returns the inode number of a file, which it assigns at the first call.
func (w *world) numberOf(file *inode) uint64 {
	if file.number == 0 {
		w.lastNumber++
		file.number = w.lastNumber
	}
	return file.number
}
