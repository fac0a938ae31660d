package engine

import (
	"cmp"
	"math"
	"time"

	"ringlog/engine/scheduler"
)

// The bounds of the simulated grid. Each is what a plain strategy gets from the device's parameters.

// gridDepth is how many frames the plain strategy has in flight.
const gridDepth = 4

// requests is how many the device completes in a second.
func (m deviceModel) requests() float64 {
	return min(m.operations, float64(m.parallel)/m.latency.Seconds())
}

// bandwidth is how many bytes it stores in a second.
func (m deviceModel) bandwidth() float64 { return cmp.Or(m.drain, m.megabytes) * 1e6 }

// slowestOf returns the median time of the slowest of so many durable writes, on an idle device.
func (m deviceModel) slowestOf(writes, bytes float64) time.Duration {
	quantile := math.Pow(0.5, 1/writes)
	factor := (1 - m.jitter*math.Log(1-quantile)) * math.Exp(m.sigma*math.Sqrt2*math.Erfinv(2*quantile-1))
	limited := max(time.Duration(bytes/m.bandwidth()*1e9)-m.burst, 0)
	return time.Duration(float64(m.latency)*factor) + m.flush + m.transfer(int(bytes)) + limited
}

// commitBound is the median latency of an open loop that the device has room for. A batch waits for a free frame, and then for
// the slowest of the frames that started about as late. A device that works serially first finishes what it is doing.
func (m deviceModel) commitBound(l writeLoad) time.Duration {
	overlapping := min(l.rate*m.trip().Seconds(), gridDepth)
	trip := m.slowestOf(1+overlapping/2, float64(l.batchBytes+4096))
	if m.parallel == 1 || m.flush > 0 {
		return 2 * trip
	}
	return trip + trip/gridDepth
}

// throughputFloor returns the MB/s that a closed loop must reach: 85 % of the better of journaling everything and writing
// everything directly. A commit waits for the one before it, so each takes twice its trips.
func (m deviceModel) throughputFloor(l writeLoad) float64 {
	window := float64(l.inFlight * l.batchBytes)
	rate := func(bytesPerByte, requestsPerByte float64, commit time.Duration) float64 {
		return min(m.bandwidth()/bytesPerByte, m.requests()/requestsPerByte, window/(2*commit.Seconds()))
	}
	frame := min(window/float64(gridDepth*max(l.shards, 1)+1), operationBytesMax)
	journal := rate(2, 1/frame+1.0/operationBytesMax, m.slowestOf(gridDepth, frame))
	size := max(window/float64(l.logs), float64(l.batchBytes))
	requests := math.Ceil(size/operationBytesMax) + 2 // a partial block, and a part of the file system's commit
	direct := rate(1+scheduler.DirectOverhead/size, requests/size, m.slowestOf(1, min(size, operationBytesMax))+2*m.trip()+time.Duration(size/2/m.bandwidth()*1e9))
	return 0.85 * min(max(journal, direct)/1e6, cmp.Or(l.cpuMegabytes, math.Inf(1)))
}

// lightBounds are the latencies of a small write behind what keeps the device busy: a piece that it works on and one that waits.
// A cache must be flushed, and a sliced limit or a pause stops every write.
func (m deviceModel) lightBounds(l writeLoad) (p50, p99 time.Duration) {
	piece := max(m.slowestOf(1, operationBytesMax), time.Duration(operationBytesMax/m.bandwidth()*1e9), time.Duration(2e9/m.requests()))
	p50 = m.trip() + 2*max(piece, time.Millisecond/2)
	if m.drain > 0 {
		p50 += time.Duration(2 * scheduler.OverlapBytes / m.bandwidth() * 1e9)
	}
	if l.cpuMegabytes > 0 {
		p50 += time.Duration(2 * float64(l.batchBytes) * 1e3 / l.cpuMegabytes)
	}
	if m.sliced {
		return p50 + m.burst, p50 + 2*m.burst
	}
	return p50, 4*p50 + m.pause
}
