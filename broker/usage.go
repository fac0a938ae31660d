package broker

import (
	"errors"

	"ringlog/broker/internal/node"
)

// Usage is what a partition of this broker was given and holds.
type Usage = node.Usage

// isRedirect reports whether an error only sends the client to another leader. As in Kafka, that is no failure.
func isRedirect(err error) bool {
	return err != nil && (errors.Is(err, ErrNotLeader) || errors.Is(err, ErrReplicaNotLeader))
}

// countFetch counts the answer of a part.
func (p *FetchPart) countFetch() {
	counters := p.Topic.Counters(p.Partition)
	switch {
	case counters == nil, isRedirect(p.Err):
	case p.Err != nil:
		counters.FetchErrors.Add(1)
	case p.Bytes > 0: // a consumer that waits for thousands of partitions costs none of them anything
		counters.Fetches.Add(1)
		counters.FetchBytes.Add(int64(p.Bytes))
	}
}

// countErrors counts the parts that were refused.
func (p *Produce) countErrors() {
	for i := range p.Parts {
		if part := &p.Parts[i]; part.Err != nil && !isRedirect(part.Err) {
			if counters := part.Topic.Counters(part.Partition); counters != nil {
				counters.ProduceErrors.Add(1)
			}
		}
	}
}
