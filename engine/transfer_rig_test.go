package engine

import (
	"fmt"
	"time"

	"ringlog/engine/disk"
	"ringlog/internal/base/stages"
)

// endlessFile is a file of a timedDisk that has no content.
const endlessFile disk.File = 1 << 30

// transferLoad is jobs that each read or write a megabyte at a time, without end.
type transferLoad struct {
	work   stages.Work
	jobs   int
	shard  int
	writes bool
}

var (
	consumers  = transferLoad{work: stages.ColdRead, jobs: 4}
	compaction = transferLoad{work: stages.Compaction, jobs: 4}
)

func (l transferLoad) on(shard int) transferLoad {
	l.shard = shard
	return l
}

// startTransfers returns the counter of the bytes that the load has moved.
func (r *writeRig) startTransfers(load transferLoad) *int64 {
	moved, data := new(int64), disk.AlignedBytes(coldBytesMax)
	for range load.jobs {
		r.step.shards[load.shard].startWork(load.work, "load", func(j *job) {
			for offset := int64(0); load.move(j, data, offset) == nil; offset += coldBytesMax {
				*moved += coldBytesMax
			}
		})
	}
	return moved
}

func (l transferLoad) move(j *job, data []byte, offset int64) error {
	if l.writes {
		return j.writeCopy(endlessFile, data, offset)
	}
	return j.readPieces(endlessFile, data, offset)
}

// mixedResult has the MB/s of each transfer load too.
type mixedResult struct {
	writeResult
	moved []float64
}

func (m mixedResult) String() string {
	return fmt.Sprintf("transfers %.1f MB/s; light p50 %v; appends %v", m.moved, m.lightP50.Round(time.Microsecond), m.writeResult)
}

func (r *writeRig) runMixed(load writeLoad, duration time.Duration, counters ...*int64) (result mixedResult) {
	for _, moved := range counters {
		*moved = 0
	}
	result.writeResult = r.run(load, duration)
	for _, moved := range counters {
		result.moved = append(result.moved, float64(*moved)/1e6/duration.Seconds())
	}
	return result
}
