package engine

import "ringlog/engine/disk"

// rootSync lets the logs that are created or deleted at the same time share an fsync of the shard's directory.
type rootSync struct {
	lock    jobLock
	started uint64
	ended   uint64
	failed  uint64 // the number of the last one that failed
	err     error  // of that one
}

// sync returns after an fsync that began after the call.
func (r *rootSync) sync(j *job) error {
	needed := r.started + 1
	if err := r.lock.lock(j); err != nil {
		return err
	}
	defer r.lock.unlock(j.shard)
	if r.ended < needed {
		r.started++
		if err := j.simple(disk.SyncDirectory, "."); err != nil {
			r.failed, r.err = r.started, err
		}
		r.ended = r.started
	}
	if r.failed >= needed {
		return r.err
	}
	return nil
}
