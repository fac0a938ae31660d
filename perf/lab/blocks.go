package lab

import "cmp"

// Blocks says what a run wrote to. Overwriting is faster than allocating on most disks.
type Blocks string

// The states of blocks. New and recycled mean at least 90 % of the bytes.
const (
	NewBlocks      Blocks = "new"
	RecycledBlocks Blocks = "recycled"
	MixedBlocks    Blocks = "mixed"
)

// fileID survives a rename. It includes the creation time, because inode numbers are reused.
type fileID struct {
	inode       uint64
	createdNano int64
}

// allocation sums the space that the files under a directory gain. Deleted segments alone do
// not show recycling, because a broker may unlink them and allocate others.
type allocation struct {
	dir    string
	files  map[fileID]int64
	gained int64
}

// watchAllocation watches nothing if the job cannot recycle.
func watchAllocation(job Job) *allocation {
	if job.DataDir == "" || job.PartitionRetention() < 0 {
		return new(allocation)
	}
	return &allocation{dir: job.DataDir, files: allocatedBytes(job.DataDir)}
}

func (a *allocation) sample() {
	if a.files == nil {
		return
	}
	// Earlier entries stay: a file that is renamed during the walk may be missed once.
	for id, bytes := range allocatedBytes(a.dir) {
		a.gained += max(0, bytes-a.files[id])
		a.files[id] = bytes
	}
}

func (r *run) classifyBlocks() {
	result := &r.result
	stored := cmp.Or(result.Produce.BatchBytes, result.Produce.Bytes) * int64(r.job.Replicas)
	bare, isBare := r.job.Driver.(Bare)
	switch {
	case isBare:
		result.Blocks = bare.blocks()
	case r.job.DataDir == "" || stored == 0:
	case result.DeletedRecords == 0:
		result.Blocks = NewBlocks
	case r.allocation.files != nil:
		result.RecycledShare = max(0, 1-float64(r.allocation.gained)/float64(stored))
		result.Blocks = blocksOf(result.RecycledShare)
	}
}

func blocksOf(recycledShare float64) Blocks {
	switch {
	case recycledShare >= 0.9:
		return RecycledBlocks
	case recycledShare <= 0.1:
		return NewBlocks
	}
	return MixedBlocks
}
