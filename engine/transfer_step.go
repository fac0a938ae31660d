package engine

import "ringlog/engine/plan"

// A job that waits for each of its transfers moves one of them in a round trip. On a slow device it therefore takes
// larger steps, so that the scheduler's window limits it and not the latency. Their memory is on the heap. A shard has
// one scrubber, but hundreds of logs may be recovered or repaired at once, so those take turns: see claimStep.

// stepBytes returns how much the job should transfer at once, in whole blocks. It is 0 unless the device is slow.
func (j *job) stepBytes() int64 {
	depth := j.shard.queue.policy.TransferDepth(j.class)
	if depth == 0 {
		return 0
	}
	return plan.RoundDown(min(depth, int64(j.shard.cleanChunks())*coldBytesMax))
}

// claimStep is stepBytes for one job of a shard and class at a time, until it calls releaseStep. The others get 0.
func (j *job) claimStep() int64 {
	holder, bytes := &j.shard.transfers.stepHolders[j.class], j.stepBytes()
	if bytes == 0 || *holder != nil && *holder != j {
		return 0
	}
	*holder = j
	return bytes
}

func (j *job) releaseStep() {
	holders := &j.shard.transfers.stepHolders
	for class, holder := range holders {
		if holder == j {
			holders[class] = nil
		}
	}
}
