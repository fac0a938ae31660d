package sizing

// The formulas' view of the engine's write path (docs/internals/journal.md). What a partition has pending at a commit
// either goes through the journal and is written back later, or goes directly to its segment.
// A pending size of 0 is unknown and gives 0.

import (
	"fmt"
	"math"

	engineplan "ringlog/engine/plan"
	"ringlog/engine/scheduler"
)

// directExtraWrites are the small writes of a direct commit: the block that the previous commit began,
// and the file system's metadata. Together they add directExtraBytes to the records.
const (
	directExtraWrites = 3
	directExtraBytes  = 2 * engineplan.BlockBytes
)

// directBytes is about the size from which a saturated disk gains from direct writes. The engine measures it.
const directBytes = 48 << 10

var directSize = fmt.Sprintf("%d KiB", directBytes>>10)

func goesDirect(pending float64) bool { return pending >= directBytes }

// diskBytesPerByte is amplify(pending).
func diskBytesPerByte(x []float64) float64 {
	switch pending := x[0]; {
	case pending == 0:
		return 0
	case goesDirect(pending):
		return 1 + directExtraBytes/pending
	}
	return 2
}

// operationsPerByte is operations(pending, write-back size). Journal frames count as full pieces: an idle disk gets
// more and smaller ones, but they grow as soon as it is short of operations.
func operationsPerByte(x []float64) float64 {
	pending, back := x[0], x[1]
	switch {
	case pending == 0:
		return 0
	case goesDirect(pending):
		return directOperations(pending)
	}
	return journalOperations(back)
}

func directOperations(pending float64) float64 {
	return (math.Ceil(pending/engineplan.PieceBytes) + directExtraWrites) / pending
}

func journalOperations(back float64) float64 { return 1.0/engineplan.PieceBytes + 1/back }

// saturatedRate is saturated(pending, journal bytes per log, disk throughput, disk operations): the log bytes a second
// that a saturated disk stores. The engine looks for the best mix of the two paths. The costs are those of durable logs on
// new ext4 blocks, the dearest case.
func saturatedRate(x []float64) float64 {
	const steps, bytesMax = 32, 1 << 40
	pending, journal, throughput, operations := min(x[0], bytesMax), min(x[1], bytesMax), x[2], x[3]
	if pending < 1 {
		return 0
	}
	back := min(max(journal/2, 1), engineplan.PieceBytes) // a trim takes no more
	best := 0.0
	for step := range steps + 1 {
		direct := float64(step) / steps
		seconds := (direct*(1+scheduler.DirectOverhead/pending) + (1-direct)*2) / throughput
		if operations > 0 {
			seconds = max(seconds, (direct*directOperations(pending)+(1-direct)*journalOperations(back))/operations)
		}
		if step == 0 || pending >= scheduler.DirectMin {
			best = max(best, 1/seconds)
		}
	}
	return best
}

// writeBackBytes is writeback(journal size, logs, bytes per second of a log). A trim takes a log's bytes before they
// make a whole piece if the journal is half full or they are old.
func writeBackBytes(x []float64) float64 {
	journal, logs, logRate := x[0], max(1, x[1]), x[2]
	piece := engineplan.BackBytes(int64(journal), int(min(logs, math.MaxInt32)))
	return min(float64(piece), journal/2/logs, logRate*engineplan.TrimAge.Seconds())
}
