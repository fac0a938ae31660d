package share

import (
	"encoding/binary"
	"fmt"
	"math"

	"ringlog/internal/base/planted"
)

// The layout of a snapshot is in docs/internals/format/share.md.
const (
	snapshotVersion = 1
	// snapshotVersionWaiting adds the summary of the parked jobs. It is written only while there are some.
	snapshotVersionWaiting = 2

	flagsCause     = 3 // 0 is available
	flagDue        = 4
	flagReason     = 8
	flagSameReason = 16

	// snapshotReasonBytesMax bounds the reasons in one snapshot. Those beyond it are kept in memory only.
	snapshotReasonBytesMax = 64 << 10
)

// Snapshot encodes what must survive a failover and returns its sequence number. A locked record is stored as it
// was before its delivery.
func (p *Partition) Snapshot() (snapshot []byte, sequence uint64) {
	w := snapshotWriter{bytes: append(make([]byte, 0, 32+8*len(p.runs)), snapshotVersion)}
	for _, n := range [...]int64{p.next, int64(p.epoch), p.deadCount(), p.lost} {
		w.number(n)
	}
	if p.waiting.jobs > 0 {
		w.bytes[0] = snapshotVersionWaiting
		w.summary(&p.waiting.waitingSummary)
	}
	var pending run
	started := false
	for i := range p.runs {
		r := &p.runs[i]
		if r.state == archiving && planted.ForgetDeadLetters.On() || r.state == acquired && planted.ForgetLocked.On() {
			continue
		}
		stored := run{r.first, r.last, attributes{count: r.count, cause: r.cause, reason: r.reason}}
		if r.state == acquired {
			stored.count--
			stored.reason = ""
		} else if !planted.ForgetDueTime.On() {
			stored.untilMillis = r.untilMillis
		}
		if started && pending.joins(&stored) {
			pending.last = stored.last
			continue
		}
		if started {
			w.run(&pending)
		}
		pending, started = stored, true
	}
	if started {
		w.run(&pending)
	}
	return w.bytes, p.sequence
}

type snapshotWriter struct {
	bytes          []byte
	end, dueMillis int64
	reason         string
	reasonBytes    int
}

func (w *snapshotWriter) number(n int64) { w.bytes = binary.AppendVarint(w.bytes, n) }

func (w *snapshotWriter) run(r *run) {
	flags := int64(r.cause)
	if r.untilMillis != 0 {
		flags |= flagDue
	}
	if r.reason != "" && r.reason == w.reason {
		flags |= flagSameReason
	} else if r.reason != "" && w.reasonBytes+len(r.reason) <= snapshotReasonBytesMax {
		flags |= flagReason
	}
	for _, n := range [...]int64{r.first - w.end, r.size(), int64(r.count), flags} {
		w.number(n)
	}
	if w.end = r.last + 1; flags&flagDue != 0 {
		w.number(r.untilMillis - w.dueMillis)
		w.dueMillis = r.untilMillis
	}
	if flags&flagReason != 0 {
		w.number(int64(len(r.reason)))
		w.bytes = append(w.bytes, r.reason...)
		w.reason, w.reasonBytes = r.reason, w.reasonBytes+len(r.reason)
	}
}

// Restore decodes a snapshot. The result has sequence number 0. It needs RestoreWaiting before it is used for deliveries.
func Restore(snapshot []byte) (*Partition, error) {
	if len(snapshot) == 0 || snapshot[0] != snapshotVersion && !HasWaitingPages(snapshot) {
		return nil, fmt.Errorf("%w: its version is neither %d nor %d", ErrSnapshot, snapshotVersion, snapshotVersionWaiting)
	}
	r := snapshotReader{rest: snapshot[1:]}
	p := r.header(HasWaitingPages(snapshot))
	p.runs = r.runs(p.next)
	if r.failed {
		return nil, fmt.Errorf("%w: %d bytes are malformed", ErrSnapshot, len(snapshot))
	}
	p.compact()
	return p, nil
}

// snapshotReader stops at the first field that is missing or out of range, and returns zeroes from then on.
type snapshotReader struct {
	rest   []byte
	failed bool
}

func (r *snapshotReader) number(low, high int64) int64 {
	n, size := binary.Varint(r.rest)
	if size <= 0 || n < low || n > high {
		r.rest, r.failed = nil, true
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// header reads the fields between the version and the ranges.
func (r *snapshotReader) header(hasSummary bool) *Partition {
	p := &Partition{next: r.number(0, math.MaxInt64), epoch: int32(r.number(-1, math.MaxInt32))}
	p.ledger.unlisted, p.lost = r.number(0, math.MaxInt64), r.number(0, math.MaxInt64)
	if hasSummary {
		p.waiting.waitingSummary = r.summary(p.next)
	}
	return p
}

// runs reads the remaining bytes as ranges of offsets below next.
func (r *snapshotReader) runs(next int64) (runs []run) {
	var end, dueMillis int64
	var reason string
	for len(r.rest) > 0 {
		one := run{first: end + r.number(0, next-end)}
		end = one.first + r.number(1, next-one.first)
		one.last, one.count = end-1, int16(r.number(0, math.MaxInt16))
		flags := r.number(0, 2*flagSameReason-1)
		if one.cause = Cause(flags & flagsCause); one.cause != 0 {
			one.state = archiving
		}
		if flags&flagDue != 0 {
			dueMillis += r.number(math.MinInt64, math.MaxInt64)
			one.untilMillis = dueMillis
		}
		if flags&flagReason != 0 {
			reason = r.text()
		}
		if flags&(flagReason|flagSameReason) != 0 {
			one.reason = reason
		}
		r.failed = r.failed || one.cause > Exhausted
		runs = append(runs, one)
	}
	return runs
}

func (r *snapshotReader) text() string {
	size := int(r.number(1, ReasonBytesMax))
	if size > len(r.rest) {
		r.rest, r.failed, size = nil, true, 0
	}
	text := string(r.rest[:size])
	r.rest = r.rest[size:]
	return text
}
