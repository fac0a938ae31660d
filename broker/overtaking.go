package broker

import (
	"hash/maphash"
	"math"

	"ringlog/internal/base/limits"
	"ringlog/record"
)

const (
	// overtakersMax bounds the batches that one connection watches for.
	overtakersMax = 4096
	// overtakeMillis is how long after the last rejection they are watched for: longer than a request stays in flight.
	overtakeMillis = 30_000
)

// overtakers recognizes the batches that a connection sent after one that was rejected before it reached its log, for
// example because the partition did not exist yet. A log that does not know the producer would accept such a batch,
// and could then never accept the retry of the rejected one.
type overtakers struct {
	next        map[batchStart]struct{}
	untilMillis int64
	// allUntilMillis is how long every batch is suspect, because next overflowed.
	allUntilMillis int64
}

// batchStart identifies a producer's batch.
type batchStart struct {
	topic               uint64 // a hash of the name, which a client can make long, or anyTopic
	producerID          int64
	partition, sequence int32
	epoch               int16
}

// anyTopic stands for a topic id that could not be resolved. The next batch may carry another id for the same name.
const anyTopic = 0

var topicSeed = maphash.MakeSeed()

// batchSpan is the range of sequences in a batch.
type batchSpan struct {
	producerID     int64
	sequence, next int32
	epoch          int16
	sequenced      bool // the batch has a producer id
}

func spanOf(batch record.Batch) batchSpan {
	next := (batch.BaseSequence() + batch.LastOffsetDelta() + 1) & math.MaxInt32
	return batchSpan{batch.ProducerID(), batch.BaseSequence(), next, batch.ProducerEpoch(), batch.HasProducerID()}
}

// uncheckedSpan is spanOf for bytes that may be malformed.
func uncheckedSpan(records []byte) batchSpan {
	batch, _, err := record.Next(records)
	if err != nil {
		return batchSpan{}
	}
	return spanOf(batch)
}

// boundsOf returns the bounds of a part's batch, which may be unchecked.
func boundsOf(part *ProducePart) (start, next batchStart, ok bool) {
	span := uncheckedSpan(part.Records)
	if span.sequenced {
		start, next = span.bounds(part)
	}
	return start, next, span.sequenced
}

// bounds returns the start of the batch, and of the one that follows it, in part's partition.
func (s batchSpan) bounds(part *ProducePart) (start, next batchStart) {
	start = batchStart{anyTopic, s.producerID, part.Partition, s.sequence, s.epoch}
	if part.Topic != nil {
		start.topic = maphash.String(topicSeed, part.Topic.Name)
	} else if part.TopicName != "" {
		start.topic = maphash.String(topicSeed, part.TopicName)
	}
	next = start
	next.sequence = s.next
	return start, next
}

// rejected notes a part that does not go to its log.
func (o *overtakers) rejected(part *ProducePart, nowMillis int64) {
	if _, next, ok := boundsOf(part); ok {
		o.untilMillis = nowMillis + overtakeMillis
		o.watch(next)
	}
}

func (o *overtakers) watch(next batchStart) {
	if limits.OvertakingBatches.CountIf(len(o.next) >= overtakersMax) {
		o.next, o.allUntilMillis = nil, o.untilMillis
	}
	if o.next == nil {
		o.next = map[batchStart]struct{}{}
	}
	o.next[next] = struct{}{}
}

// follows reports whether part may continue a rejected batch, directly or through others.
func (o *overtakers) follows(part *ProducePart, nowMillis int64) bool {
	if o.next == nil || nowMillis >= o.untilMillis {
		o.next = nil
		return false
	}
	start, next, ok := boundsOf(part)
	if !ok {
		return false
	}
	_, found := o.next[start]
	if found {
		delete(o.next, start)
	} else {
		start.topic = anyTopic // such an entry stays, since it may stand for several topics
		_, found = o.next[start]
	}
	if found {
		o.watch(next)
	}
	return found || nowMillis < o.allUntilMillis
}

// guardOrder keeps the checked batches from overtaking rejected ones. REQUIRES: the caller has p.Sequence to itself.
func (p *Produce) guardOrder() {
	if p.Sequence == nil {
		return
	}
	if p.Sequence.overtakers == nil {
		p.Sequence.overtakers = new(overtakers)
	}
	o := p.Sequence.overtakers
	for i := range p.Parts {
		if p.Parts[i].Err != nil {
			o.rejected(&p.Parts[i], p.now)
		}
	}
	for i, at := range p.partOf {
		if o.follows(&p.Parts[at], p.now) {
			p.group.Appends[i].StrictSequence = true
		}
	}
}
