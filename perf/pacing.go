package perf

// An open loop sends equal batches at equal intervals. Two rules keep a low rate accurate: a batch
// holds no more records than are due in batchPeriodMax, and the run includes the interval after its last request.

import (
	"context"
	"math"
	"time"

	"ringlog/internal/base/pacing"
)

// batchPeriodMax keeps the records of any one second within 1 % of the rate, or within one record.
const batchPeriodMax = 10 * time.Millisecond

// batchRecordsMax is the limit that the rate puts on a batch.
func (l *Load) batchRecordsMax() int {
	if l.Rate <= 0 {
		return math.MaxInt32
	}
	return int(min(max(l.Rate*batchPeriodMax.Seconds(), 1), math.MaxInt32))
}

// countedRequests is Count in whole batches.
func (l *Load) countedRequests(batchRecords int) int64 {
	return (l.Count-1)/int64(batchRecords) + 1
}

// scheduleLength is how long an open loop takes if the broker keeps up. It is 0 for a closed loop.
func (l *Load) scheduleLength(batchRecords int) time.Duration {
	if l.Rate <= 0 {
		return 0
	}
	if l.Count > 0 {
		seconds := float64(l.countedRequests(batchRecords)) * float64(batchRecords) / l.Rate
		if l.Duration == 0 || seconds < l.Duration.Seconds() {
			return time.Duration(seconds * float64(time.Second))
		}
	}
	return l.Duration
}

// awaitSchedule waits until the schedule ends or ctx does, and returns how much of the schedule has passed.
func (l *Load) awaitSchedule(ctx context.Context, start time.Time, batchRecords int) time.Duration {
	length := l.scheduleLength(batchRecords)
	_ = pacing.Sleep(ctx, length-time.Since(start)) // the senders have reported any failure
	return min(length, time.Since(start))
}
