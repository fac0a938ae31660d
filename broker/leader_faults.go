package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication"
)

// leaderFault says why the leader of a partition cannot take records.
type leaderFault struct {
	PartitionName
	Reason string
}

// leaderFaultsRequest asks a broker about the partitions that it leads.
type leaderFaultsRequest struct {
	// Withdraw lists partitions that it should give up if their logs cannot store, even if no replica is in sync.
	Withdraw []PartitionName `json:",omitempty"`
}

// leaderFaultError replaces meta.ErrElectionNotNeeded for a partition whose leader cannot serve.
type leaderFaultError struct {
	text string
	kind error
}

func (e leaderFaultError) Error() string { return e.text }
func (e leaderFaultError) Unwrap() error { return e.kind }

// Elect is ElectPreferred or electUnclean for an operator. It never reports meta.ErrElectionNotNeeded for a partition
// whose leader cannot take records. Before an unclean election, a leader whose log has failed or hangs withdraws.
func (b *Broker) Elect(ctx context.Context, names []PartitionName, unclean bool) (losses []string, errs []error) {
	before, request, kind := b.Image(), leaderFaultsRequest{}, meta.ErrIneligibleReplica
	if unclean {
		request.Withdraw, kind = names, ErrNoLiveReplica
	}
	faults, silent := b.leaderFaults(ctx, before, names, request)
	if unclean {
		losses, errs = b.electUnclean(ctx, names)
	} else {
		errs = b.ElectPreferred(ctx, names)
	}
	image := b.Image()
	for i, name := range names {
		_, old, errBefore := node.FindPartition(before, name.Topic, name.Partition)
		_, p, err := node.FindPartition(image, name.Topic, name.Partition)
		if !errors.Is(errs[i], meta.ErrElectionNotNeeded) || errBefore != nil || err != nil {
			continue
		}
		switch reason := describeLeaderFault(image, p, faults[name], silent[p.Leader]); {
		case p.Leader == old.Leader && reason != "":
			errs[i] = leaderFaultError{fmt.Sprintf("broker %d leads but %s; run ringlog cluster status for the remedy", p.Leader, reason), kind}
		case p.Leader == old.Leader || faults[name] == "" || !unclean:
		default:
			errs[i], losses[i] = nil, describeSuccessor(old, p)
		}
	}
	return losses, errs
}

// describeSuccessor says what was lost when another election replaced the withdrawn leader of old.
func describeSuccessor(old, p *meta.Partition) string {
	if p.UncleanEpoch > old.LeaderEpoch {
		return fmt.Sprintf("broker %d leads after another unclean election; records may be lost", p.Leader)
	}
	return fmt.Sprintf("broker %d leads; it has all committed records", p.Leader)
}

// describeLeaderFault returns what keeps the leader from serving, or "".
func describeLeaderFault(image *meta.Image, p *meta.Partition, reported string, silence error) string {
	cut := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return !image.CannotReach(id, p.Leader) })
	switch {
	case reported != "":
		return "cannot store: " + reported
	case image.Leaderless(p):
		return "its log is offline"
	case len(cut) > 0 && image.Reach(p, p.Leader) < int(p.MinISR):
		return fmt.Sprintf("brokers %v cannot connect to it", cut)
	case silence != nil:
		return "does not respond: " + silence.Error()
	}
	return ""
}

// leaderFaults asks the leaders of the partitions. silent has the error of each that did not respond.
func (b *Broker) leaderFaults(ctx context.Context, image *meta.Image, names []PartitionName, request leaderFaultsRequest) (faults map[PartitionName]string, silent map[int32]error) {
	var leaders []int32
	for _, name := range names {
		if _, p, err := node.FindPartition(image, name.Topic, name.Partition); err == nil && p.Leader != meta.NoLeader && !slices.Contains(leaders, p.Leader) {
			leaders = append(leaders, p.Leader)
		}
	}
	responses, failures := b.calls.leaderFaults.CallEach(ctx, leaders, request)
	faults, silent = make(map[PartitionName]string), make(map[int32]error)
	for _, leader := range leaders {
		if err := failures[leader]; err != nil {
			silent[leader] = err
		}
		for _, fault := range responses[leader].Faults {
			faults[fault.PartitionName] = fault.Reason
		}
		_ = b.node.AwaitIndex(ctx, responses[leader].Index) // otherwise the election fails, and can be repeated
	}
	return faults, silent
}

// leaderFaultsResponse lists the faults as they were before any withdrawal, which the metadata shows from Index on.
type leaderFaultsResponse struct {
	Faults []leaderFault
	Index  uint64 `json:",omitempty"`
}

func (b *Broker) serveLeaderFaults(ctx context.Context, request leaderFaultsRequest) (response leaderFaultsResponse, err error) {
	image, disks := b.Image(), b.node.Disks()
	asked := make(map[PartitionName]bool, len(request.Withdraw))
	for _, name := range request.Withdraw {
		asked[name] = true
	}
	var withdrawn []meta.LogID
	for topic, p := range b.node.Partitions() {
		if p.Leader != b.options.NodeID {
			continue
		}
		reason, broken := storageFault(topic, p.ID, disks)
		if reason == "" {
			continue
		}
		name := PartitionName{topic.Name, p.ID}
		switch {
		case b.draining(topic.ID, p.ID):
			reason += "; a follower is copying its records and will then lead"
		case asked[name] && broken && slices.ContainsFunc(p.Replicas, func(id int32) bool { return id != p.Leader && image.Alive(id) }):
			withdrawn = append(withdrawn, meta.LogID(b.node.LogID(p)))
		}
		response.Faults = append(response.Faults, leaderFault{name, reason})
	}
	if len(withdrawn) > 0 {
		response.Index, err = b.listOfflineLogs(ctx, withdrawn)
	}
	return response, err
}

// storageFault returns why the local log rejects or holds up appends, or "". broken is false if it only lacks space.
func storageFault(t *Topic, partition int32, disks []engine.DiskStatus) (reason string, broken bool) {
	switch at := &t.Logs()[partition]; {
	case at.Err != nil:
		return at.Err.Error(), true
	case at.Log == nil:
		return "", false
	case at.Log.Failure() != nil:
		return at.Log.Failure().Error(), true
	case disks[at.Log.Disk()].Stalled:
		return "its disk is not responding", true
	case disks[at.Log.Disk()].Full:
		return "its disk is full", false
	}
	return "", false
}

func (b *Broker) draining(topic meta.TopicID, partition int32) (draining bool) {
	if service := b.replication.Load(); service != nil {
		service.With(topic, partition, func(n *replication.Node) { draining = n.Draining(topic, partition) })
	}
	return draining
}
