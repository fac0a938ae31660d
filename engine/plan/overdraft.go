package plan

// Claim is a batch's right to space below the free-space minimum, in eighths of that minimum. All claims stay below the
// half that compaction may use.
type Claim int64

const (
	// NoClaim is that of a producer's batch.
	NoClaim Claim = 0
	// FollowerClaim is that of a batch which a follower must store before it can store a transaction marker.
	FollowerClaim Claim = 1
	// CoordinatorClaim is that of coordinator state and transaction markers.
	CoordinatorClaim Claim = 2
)

// overdraftFloorMax caps what always stays free for manifests, checkpoints and cluster metadata.
const overdraftFloorMax = 64 << 20

// Overdraft counts what logs have reserved below the free-space minimum of one file system. It limits that amount rather
// than the free space, so that groups also work after another program has written, or the minimum was raised.
type Overdraft struct {
	bytes      int64
	freeBefore int64 // free space when the count left zero
}

// Take counts bytes if the claim covers them, and reports whether it does.
func (o *Overdraft) Take(claim Claim, bytes, free, freeMin int64) bool {
	eighth := freeMin / 8
	if o.bytes+bytes > int64(claim)*eighth || free-bytes < min(eighth, overdraftFloorMax) {
		return false
	}
	if o.bytes == 0 {
		o.freeBefore = free
	}
	o.bytes += bytes
	return true
}

// Refund undoes a Take whose reservation failed.
func (o *Overdraft) Refund(bytes int64) { o.bytes = max(o.bytes-bytes, 0) }

// Repay lowers the count to what the file system lacks of its minimum, or of the free space before the overdraft if that
// was less. A temporary file that comes and goes earns no credit.
func (o *Overdraft) Repay(free, freeMin int64) {
	o.bytes = min(o.bytes, max(min(freeMin, o.freeBefore)-free, 0))
}
