package replication

import (
	"iter"
	"net"
	"sync"
	"time"

	"ringlog/engine"
	"ringlog/meta"
	"ringlog/record"
)

// A follower sends these entries:
//
//   - open: the log id, broker epoch, leader epoch, log end and the epoch of the last batch.
//   - compared open (outside the ISR): as open, with the offset and checksums of a record of its last epoch,
//     at first the last one.
//   - progress: its start, durable end and cleaned offset, and whether its disk is writable.
//   - route: the workers at both ends, as the first entry of a link.
//
// A leader sends these:
//
//   - update: its start, end, high watermark and cleaned offset, and any new batches.
//   - diverged: where the follower's last epoch ends on the leader and where the leader's quarantined
//     offsets within the follower's log end.
//   - differs: it has another record at the compared offset. The follower disputes its last epoch.
//   - lacks: it has no record there, where its next one may be, and whether its log is from another metadata history.
//     The follower searches its last epoch from the beginning, in up to 64 steps.
//   - misrouted: another worker owns the partition, and how many there are. Until then a follower assumes
//     that the leader has as many as itself.
//
// Either sends close: the cursor is void, and the follower opens another. The frames in testdata have every entry.

// entryKind is the type of an entry. The numbers are part of the wire format.
type entryKind uint8

const (
	kindOpen       entryKind = iota + 1 // follower: start a cursor at end, after a batch of epoch
	kindProgress                        // follower: start, end and cleaned are stored
	kindUnwritable                      // follower: as kindProgress, and it cannot store more
	kindClose                           // either end: the cursor is void
	kindDiverged                        // leader: epoch ends at end, and start is its quarantineEnd; the cursor is void
	kindUpdate                          // leader: its positions, and bytes of batches

	kindOpenCompared // follower: as kindOpen, with the fingerprint of its record at start
	kindDiffers      // leader: it has another record there; the cursor is void
	kindLacks        // leader: it has no record from there up to start, and doubts its epochs below epoch; the cursor is void

	kindRoute     // follower: the first entry of a link from its worker start to the leader's worker end
	kindMisrouted // leader: it has end workers, and another one owns the partition; the cursor is void
)

// positions are offsets of the sender's log.
type positions struct{ start, end, highWatermark, cleaned int64 }

// identity names the replica that opens a cursor.
type identity struct {
	key         partitionKey
	log         meta.LogID
	leaderEpoch int32
	brokerEpoch int64
}

func (k entryKind) opens() bool { return k == kindOpen || k == kindOpenCompared }

// entry is a message about one cursor.
type entry struct {
	kind   entryKind
	cursor uint64
	epoch  int32
	bytes  int64
	age    time.Duration // in a progress report, the latency of the follower's disk
	sample fingerprint   // of kindOpenCompared
	positions
	identity
}

// Frame is the unit of transmission on a Link. Frames are pooled, together with the engine requests that carry their batches.
type Frame struct {
	lane         laneID
	ticket       uint64
	grants       [laneCount]int64
	withheld     int64
	entries      []entry
	payloadBytes int64
	link         *Link
	encoded      []byte // header and entries

	// Outgoing batches stay in the engine's memory.
	read            engine.Read
	feeds           []*feed // of each part of read
	payload         [][]byte
	vector, writing net.Buffers
	sent            int // bytes that a direct write has sent

	// Incoming batches.
	memory   *[]byte
	received []byte
	group    engine.AppendGroup
}

var frames sync.Pool

func newFrame() *Frame {
	f, pooled := frames.Get().(*Frame)
	if !pooled {
		f = new(Frame)
		f.group.Owner = frameOwner{f}
		f.read.Done = func(*engine.Read) { f.finished() }
	}
	return f
}

// finished is the engine's callback for the frame's read or append.
func (f *Frame) finished() {
	var shards uint64
	for i := range f.read.Parts {
		shards |= 1 << f.read.Parts[i].Log.Shard()
	}
	for i := range f.group.Appends {
		shards |= 1 << f.group.Appends[i].Log.Shard()
	}
	f.link.node.postFromShard(f, shards)
}

// handle continues after the engine has finished the frame's read or append.
func (f *Frame) handle() {
	if f.link.dialed {
		f.link.finishAppend(f)
	} else {
		f.link.finishRead(f)
	}
}

type frameOwner struct{ frame *Frame }

// Consumed implements engine.AppendOwner.
func (frameOwner) Consumed(*engine.AppendGroup) {}

// Answered implements engine.AppendOwner.
func (o frameOwner) Answered(*engine.AppendGroup) { o.frame.finished() }

// Release frees the frame and its batches. It may be called from any goroutine.
func (f *Frame) Release() {
	if len(f.read.Parts) > 0 {
		f.read.Release()
	}
	for i := range f.read.Parts {
		f.read.Parts[i].Log = nil
	}
	if f.memory != nil {
		putPayload(f.memory)
	}
	f.lane, f.grants, f.payloadBytes, f.link, f.memory, f.received = 0, [laneCount]int64{}, 0, nil, nil, nil
	f.sent, f.withheld, f.entries, f.read.Parts = 0, 0, f.entries[:0], f.read.Parts[:0]
	f.feeds, f.payload, f.vector, f.group.Appends = emptied(f.feeds), emptied(f.payload), emptied(f.vector), emptied(f.group.Appends)
	frames.Put(f)
}

func emptied[S ~[]E, E any](s S) S {
	clear(s)
	return s[:0]
}

// batches iterates over whole batches whose lengths have been verified.
func batches(data []byte) iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for len(data) > 0 {
			size := record.Batch(data).SizeBytes()
			if !yield(data[:size]) {
				return
			}
			data = data[size:]
		}
	}
}
