package meta

import (
	"fmt"
	"math"
	"slices"
)

// epochMax leaves room above it for ordinary elections.
const epochMax = math.MaxInt32 - 1<<20

// uncleanSkipMax bounds the leader epochs that an unclean election skips.
const uncleanSkipMax = 20_000

// Dispute is a follower's refusal to truncate records that its leader lacks. It arises when replicas were restored
// from older copies.
type Dispute struct {
	Broker int32
	// The follower knows the offsets in [From, To) to be committed. The range is empty if it only asks for a comparison.
	From, To int64
	// LastEpoch is that of its last batch. It exceeds the partition's if the metadata is older than the log.
	LastEpoch int32
}

// Committed reports whether truncating would remove records that are known to be committed.
func (d Dispute) Committed() bool { return d.To > d.From }

// Disputed reports whether a replica holds committed records that the leader lacks.
func (p *Partition) Disputed() bool { return slices.ContainsFunc(p.Disputes, Dispute.Committed) }

// ReportDisputes records disputes of one broker. Its result is an Applied with one error per report.
type ReportDisputes struct {
	BrokerEpoch int64
	Reports     []DisputeReport
}

// DisputeReport is a Dispute with the leader of one epoch.
type DisputeReport struct {
	Topic       TopicID
	Partition   int32
	LeaderEpoch int32
	Dispute
}

func (r DisputeReport) partition() (TopicID, int32) { return r.Topic, r.Partition }

func (command ReportDisputes) apply(c *change) (Result, error) {
	return updateEach(c, command.Reports, func(r DisputeReport, p *Partition) error {
		if _, err := c.next.brokerAt(r.Broker, command.BrokerEpoch); err != nil {
			return err
		}
		if p.LeaderEpoch != r.LeaderEpoch || r.LastEpoch > epochMax {
			return ErrStalePartition
		}
		p.Disputes = append(keep(p.Disputes, func(d Dispute) bool { return d.Broker != r.Broker }), r.Dispute)
		return nil
	})
}

// ApplySurvey acts on a comparison of the replicas' logs. Its result is an Applied with one error per verdict.
type ApplySurvey struct {
	Verdicts []Verdict
}

// VerdictOp is what a Verdict does. The numbers are stored.
type VerdictOp uint8

// The operations of a Verdict.
const (
	VerdictElect    VerdictOp = iota // Broker leads a leaderless partition
	VerdictWithdraw                  // Broker's log extends the leader's, which steps down so that the logs are compared at rest
	VerdictDismiss                   // Broker's log does not extend the leader's; it may truncate uncommitted records
	VerdictExclude                   // Broker has the best log but cannot be elected, and a failed log shows which replicas are stale; only in ApplyReviews
)

// Verdict is the decision about one partition. Any change of the partition, or a restart of Broker, voids it.
type Verdict struct {
	Topic          TopicID
	Partition      int32
	PartitionEpoch int32
	Op             VerdictOp
	Broker         int32
	BrokerEpoch    int64

	// The next fields are for VerdictElect. VerdictExclude uses only Stale.

	// LeaderEpoch is the new epoch.
	LeaderEpoch int32
	// Stale replicas lack committed records. Uncompared ones did not respond.
	Stale, Uncompared []int32

	// The remaining fields are for ApplyReviews, in which VerdictDismiss names the leader and only stores them.

	// Reviews replace those of the partition.
	Reviews []Review `json:",omitempty"`
	// Foreign says that the winner has batches from a history that the metadata has lost.
	Foreign bool `json:",omitempty"`
}

func (v Verdict) partition() (TopicID, int32) { return v.Topic, v.Partition }

func (command ApplySurvey) apply(c *change) (Result, error) {
	return updateEach(c, command.Verdicts, func(v Verdict, p *Partition) error {
		switch err := c.next.checkVerdict(v, p); {
		case err != nil:
			return err
		case c.next.Finalized(FeatureReviewedReplicas): // it was decided before the finalization
			return ErrStalePartition
		case v.Op == VerdictElect:
			p.electCompared(v)
		case v.Op == VerdictWithdraw:
			p.withdrawLeader()
		default:
			p.Uncompared = except(p.Uncompared, v.Broker)
			p.Disputes = keep(p.Disputes, func(d Dispute) bool { return d.Broker != v.Broker || d.Committed() })
		}
		return nil
	})
}

func (i *Image) checkVerdict(v Verdict, p *Partition) error {
	switch _, err := i.brokerAt(v.Broker, v.BrokerEpoch); {
	case err != nil:
		return err
	case p.PartitionEpoch != v.PartitionEpoch || (v.Op == VerdictElect || v.Op == VerdictExclude) != (p.Leader == NoLeader):
		return ErrStalePartition
	case !i.available(p, v.Broker) || !slices.Contains(p.Replicas, v.Broker):
		return fmt.Errorf("%w: broker %d is down", ErrIneligibleReplica, v.Broker)
	}
	return nil
}

func (p *Partition) electCompared(v Verdict) {
	p.setISR([]int32{v.Broker})
	p.raiseEpoch(v.LeaderEpoch - 1)
	p.lead(v.Broker)
	p.ELR, p.Uncompared, p.Disputes = except(p.ELR, v.Stale...), v.Uncompared, nil
}

func (p *Partition) withdrawLeader() {
	p.setISR(nil)
	p.Unverified = p.ELR
}

// raiseEpoch makes the next leader epoch higher than one that a log may already contain.
func (p *Partition) raiseEpoch(used int32) { p.LeaderEpoch = max(p.LeaderEpoch, min(used, epochMax)) }

// uncleanSkipMin is the least skip of a compared election too. It shows such an election in the logs, even if the metadata is restored.
const uncleanSkipMin = 100

// overruleDisputes starts an unclean epoch. It gives up the records of the disputing followers if the leader stays,
// and otherwise those of all other replicas.
func (i *Image) overruleDisputes(p *Partition, leader int32) {
	var losers []int32
	for _, d := range p.Disputes {
		p.raiseEpoch(d.LastEpoch)
		losers = append(losers, d.Broker)
	}
	reviewing := i.Finalized(FeatureReviewedReplicas)
	if p.Leader != leader {
		if losers = except(p.Replicas, leader); reviewing && len(losers) > 0 {
			// As in a compared election, avoid the epochs of a lost history. Producer ids skip at random at every restart.
			p.raiseEpoch(min(p.LeaderEpoch, epochMax) + uncleanSkipMin + int32(i.nextProducerID%uncleanSkipMax))
		}
	}
	if p.lead(leader); reviewing {
		p.acceptLoss(losers)
	}
	p.UncleanEpoch, p.Resynced, p.Disputes, p.Uncompared = p.LeaderEpoch, false, nil, nil
	p.Unused = nil // the new leader may use them
}

// forgetSettled drops what no longer applies to replicas that are in sync or gone.
func (p *Partition) forgetSettled() {
	p.Resynced = p.Resynced || p.UncleanEpoch > 0 && len(p.ISR) == len(p.Replicas)
	outside := func(broker int32) bool { return slices.Contains(p.Replicas, broker) && !slices.Contains(p.ISR, broker) }
	p.Unverified = keep(p.Unverified, func(broker int32) bool { return slices.Contains(p.ELR, broker) })
	p.Uncompared = keep(p.Uncompared, outside)
	p.Disputes = keep(p.Disputes, func(d Dispute) bool { return outside(d.Broker) })
}

// keep returns a new list of the matching elements, or nil if there are none.
func keep[T any](list []T, match func(T) bool) (kept []T) {
	for _, element := range list {
		if match(element) {
			kept = append(kept, element)
		}
	}
	return kept
}

// SkipProducerIDs leaves a range of producer ids unused. Nodes skip a random number when they restart, so that
// metadata restored from an older copy does not issue an id again. Its result is an Applied.
type SkipProducerIDs struct {
	Count uint32
}

func (command SkipProducerIDs) apply(c *change) (Result, error) {
	if c.next.nextProducerID > math.MaxInt64-int64(command.Count) {
		return nil, errProducerIDsExhausted
	}
	c.next.nextProducerID += int64(command.Count)
	c.recordRestart()
	return c.applied(), nil
}
