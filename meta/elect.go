package meta

import (
	"fmt"
	"slices"
)

// ElectLeaders moves leaderships. Its result is an Applied with one error per election.
type ElectLeaders struct {
	Elections []Election
}

// Election makes an in-sync replica the leader or, if Unclean, any live replica of a leaderless partition. An unclean
// election of the current leader overrules the partition's disputes.
type Election struct {
	Topic     TopicID
	Partition int32
	Leader    int32
	Unclean   bool
}

func (e Election) partition() (TopicID, int32) { return e.Topic, e.Partition }

func (command ElectLeaders) apply(c *change) (Result, error) {
	return updateEach(c, command.Elections, func(e Election, p *Partition) error { return c.next.carryOut(e, p) })
}

func (i *Image) carryOut(e Election, p *Partition) error {
	switch {
	case e.Unclean && p.Leader == e.Leader && p.Leader != NoLeader && p.Disputed():
		i.overruleDisputes(p, p.Leader)
	case p.Leader != NoLeader && (e.Unclean || p.Leader == e.Leader):
		return ErrElectionNotNeeded
	case slices.Contains(p.ISR, e.Leader):
		p.lead(e.Leader)
	case e.Unclean && i.available(p, e.Leader) && slices.Contains(p.Replicas, e.Leader):
		i.electUnclean(p, e.Leader)
	default:
		return fmt.Errorf("%w: broker %d is down or not in sync", ErrIneligibleReplica, e.Leader)
	}
	return nil
}

func (p *Partition) lead(broker int32) {
	p.Leader = broker
	p.LeaderEpoch++
}

func (i *Image) electUnclean(p *Partition, broker int32) {
	i.overruleDisputes(p, broker)
	p.ISR, p.ELR = []int32{broker}, nil
}

// AwaitsSurvey reports whether a leaderless partition has a live eligible replica, so that a comparison of its logs
// can elect a leader.
func (i *Image) AwaitsSurvey(p *Partition) bool {
	return p.Leader == NoLeader && slices.ContainsFunc(p.ELR, func(broker int32) bool { return i.available(p, broker) })
}

// elect replaces a leader that is not in the ISR by the first replica that is, else by a live one from the ELR
// that is not unverified.
func (i *Image) elect(p *Partition) {
	if slices.Contains(p.ISR, p.Leader) {
		return
	}
	for _, broker := range i.withLogsFirst(p, i.mostReachableFirst(p, p.ELR)) { // in the order of leaving, so a leader that has just restarted comes last
		if len(p.ISR) == 0 && i.available(p, broker) && !slices.Contains(p.Unverified, broker) {
			p.setISR([]int32{broker})
		}
	}
	for _, broker := range i.withLogsFirst(p, i.mostReachableFirst(p, p.Replicas)) {
		if slices.Contains(p.ISR, broker) {
			p.lead(broker)
			return
		}
	}
	if p.Leader != NoLeader {
		p.lead(NoLeader)
	}
}

// withLogsFirst orders candidates so that those who have not created their log come last. They hold all committed
// records, because there are none, but lack what the leader has acknowledged with acks=1.
func (i *Image) withLogsFirst(p *Partition, brokers []int32) []int32 {
	if !i.Finalized(FeatureReviewedReplicas) || !slices.ContainsFunc(p.Logs, func(log ReplicaLog) bool { return !log.Made }) {
		return brokers
	}
	made := keep(brokers, func(broker int32) bool { log, _ := p.Log(broker); return log.Made })
	return append(made, except(brokers, made...)...)
}
