package client

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// Latency summarizes durations since Dial. The percentiles are upper bounds, at most an eighth above the true value.
// For the mean of an interval, divide the growth of Sum by that of Count.
type Latency struct {
	Count               int64
	Sum                 time.Duration
	P50, P99, P999, Max time.Duration
}

// stepBits divides each power of two of a histogram into eight buckets.
const stepBits = 3

// histogram counts durations without a lock.
type histogram struct {
	sum, max atomic.Int64
	buckets  [(64 - stepBits) << stepBits]atomic.Int64
}

func bucketOf(d time.Duration) int {
	shift := max(bits.Len64(uint64(d))-stepBits-1, 0)
	return shift<<stepBits + int(d>>shift)
}

// bucketLimit returns the longest duration in a bucket.
func bucketLimit(bucket int) time.Duration {
	shift := max(bucket>>stepBits-1, 0)
	return time.Duration(uint64(bucket-shift<<stepBits+1)<<shift - 1)
}

func (h *histogram) add(d time.Duration) {
	d = max(d, 0)
	for longest := h.max.Load(); int64(d) > longest && !h.max.CompareAndSwap(longest, int64(d)); {
		longest = h.max.Load()
	}
	h.sum.Add(int64(d))
	h.buckets[bucketOf(d)].Add(1)
}

func (h *histogram) summary() (l Latency) {
	var counts [len(h.buckets)]int64
	for i := range counts {
		counts[i] = h.buckets[i].Load()
		l.Count += counts[i]
	}
	l.Sum, l.Max = time.Duration(h.sum.Load()), time.Duration(h.max.Load())
	percentile := func(share float64) time.Duration {
		bucket := 0
		for rank := int64(math.Ceil(share * float64(l.Count))); rank > counts[bucket]; bucket++ {
			rank -= counts[bucket]
		}
		return min(bucketLimit(bucket), l.Max)
	}
	l.P50, l.P99, l.P999 = percentile(0.5), percentile(0.99), percentile(0.999)
	return l
}
