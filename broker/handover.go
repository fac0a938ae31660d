package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/replication"
)

const (
	// successorWait is how long a leader waits for a replica to copy the acknowledged records.
	successorWait = 3 * time.Second
	// The pause between two checks of the successors doubles within these limits.
	successorPollMin, successorPollMax = time.Millisecond, 50 * time.Millisecond
	// handoverRetry is the pause before an election with an unknown outcome is proposed again.
	handoverRetry = 500 * time.Millisecond
)

var errNoSuccessor = fmt.Errorf("%w: it has not copied all acknowledged records yet, or stores them much more slowly than the leader; try again", meta.ErrIneligibleReplica)

// PrepareShutdown passes each partition that this broker leads to its most complete in-sync replica, unless fencing this
// broker would elect that one anyway. From now on acks=1 waits for the commit.
func (b *Broker) PrepareShutdown(ctx context.Context) {
	service := b.replication.Load()
	if service == nil || !service.Each((*replication.Node).Leave) {
		return
	}
	wait := successorWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/4)
	}
	// The proposals are bounded too, so that fencing keeps its share of the shutdown timeout when there is no quorum.
	polling, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	pollSuccessors(ctx, wait, func(last bool) (finished bool) {
		image := b.Image()
		command, lacking, missing := b.chooseSuccessors(service, image, last)
		if !last {
			stale, err := b.electSuccessors(polling, image, command)
			return err != nil || lacking == 0 && !stale
		}
		if missing > 0 {
			b.log.Warn("no follower has copied all records before the shutdown; those written with acks=1 may be lost", "partitions", lacking, "offsets", missing)
		}
		ctx, cancel := context.WithTimeout(ctx, wait/3)
		defer cancel()
		for ; ctx.Err() == nil; pacing.Sleep(ctx, successorPollMin) { // otherwise fencing elects the leaders
			if stale, _ := b.electSuccessors(ctx, image, command); !stale {
				break
			}
			image = b.Image()
			command, _, _ = b.chooseSuccessors(service, image, true)
		}
		return true
	})
}

// chooseSuccessors returns the elections for a shutdown, and how many partitions have no ready successor and how many
// offsets their best ones lack. It elects those only if last is set.
func (b *Broker) chooseSuccessors(service *replication.Service, image *meta.Image, last bool) (command meta.ElectLeaders, lacking, missing int64) {
	service.Each(func(n *replication.Node) {
		for topic, p := range image.Partitions() {
			if p.Leader != b.options.NodeID || len(p.ISR) < 2 || !n.Owns(topic.ID, p.ID) {
				continue
			}
			s := n.Successor(topic.ID, p, p.Replicas)
			if !s.Ready && !s.Unused {
				if lacking, missing = lacking+1, missing+s.Missing; !last {
					continue
				}
			}
			if first := slices.IndexFunc(p.Replicas, func(id int32) bool { return id != p.Leader && slices.Contains(p.ISR, id) }); p.Replicas[first] != s.Broker {
				command.Elections = append(command.Elections, meta.Election{Topic: topic.ID, Partition: p.ID, Leader: s.Broker})
			}
		}
	})
	return command, lacking, missing
}

// pollSuccessors calls check until it has finished, for the last time when wait is over.
func pollSuccessors(ctx context.Context, wait time.Duration, check func(last bool) (finished bool)) {
	deadline := time.Now().Add(wait)
	for pause := successorPollMin; ctx.Err() == nil; pause = min(2*pause, successorPollMax) {
		if last := !time.Now().Before(deadline); check(last) || last {
			return
		}
		pacing.Sleep(ctx, pause)
	}
}

// electSuccessors proposes elections that were decided on image. stale says that one must be decided again, because its
// partition has changed since.
func (b *Broker) electSuccessors(ctx context.Context, image *meta.Image, command meta.ElectLeaders) (stale bool, err error) {
	if len(command.Elections) == 0 {
		return false, nil
	}
	applied, err := b.node.ProposeChangeWithin(ctx, node.ProposalTimeout, command.At(image))
	return slices.ContainsFunc(applied.Errors, func(err error) bool {
		return errors.Is(err, meta.ErrStalePartition) || errors.Is(err, meta.ErrIneligibleReplica)
	}), err
}

// HandOver passes partitions that this broker leads to candidates that hold all acknowledged records.
func (h host) HandOver(ctx context.Context, items []rpc.HandoverItem) ([]bool, error) {
	service := h.replication.Load()
	if service == nil {
		return nil, rpc.ErrStarting
	}
	resumes := make([]func(), len(items))
	defer resumeLeaders(service, items, resumes)
	pollSuccessors(ctx, successorWait, func(bool) (finished bool) {
		var command meta.ElectLeaders
		var proposed []int
		image, waiting := h.Image(), false
		service.Each(func(n *replication.Node) {
			for i, item := range items {
				if !n.Owns(item.Topic, item.Partition) {
					continue
				}
				p := item.PartitionIn(image)
				if p == nil || p.LeaderEpoch != item.LeaderEpoch || p.Leader != h.options.NodeID {
					waiting = waiting || p == nil || p.LeaderEpoch < item.LeaderEpoch // the caller's metadata is newer
					continue
				}
				s := n.Successor(item.Topic, p, item.Candidates)
				if resumes[i] == nil && s.Broker != meta.NoLeader {
					resumes[i] = n.Yield(item.Topic, item.Partition)
				}
				if s.Ready {
					command.Elections = append(command.Elections, meta.Election{Topic: item.Topic, Partition: item.Partition, Leader: s.Broker})
					proposed = append(proposed, i)
				}
				waiting = waiting || !s.Ready && s.Broker != meta.NoLeader
			}
		})
		if stale, err := h.electSuccessors(ctx, image, command); err == nil {
			return !waiting && !stale
		}
		unsettled, held := make([]rpc.HandoverItem, len(proposed)), make([]func(), len(proposed))
		for n, i := range proposed {
			unsettled[n], held[n], resumes[i] = items[i], resumes[i], nil
		}
		go func() {
			if h.settleElections(unsettled, image, command) {
				resumeLeaders(service, unsettled, held)
			}
		}()
		return true
	})
	image, moved := h.Image(), make([]bool, len(items))
	for i := range items {
		moved[i] = handedOver(image, &items[i])
	}
	return moved, nil
}

func resumeLeaders(service *replication.Service, items []rpc.HandoverItem, resumes []func()) {
	for i, resume := range resumes {
		if resume != nil {
			service.With(items[i].Topic, items[i].Partition, func(*replication.Node) { resume() })
		}
	}
}

// settleElections repeats a failed command, which has one election per item, until its outcome is known. It may still
// be committed, so the leaders must yield until then. The result is false if the broker closes first.
func (b *Broker) settleElections(items []rpc.HandoverItem, decidedOn *meta.Image, failed meta.ElectLeaders) bool {
	for ; b.closing.Err() == nil; pacing.Sleep(b.closing, handoverRetry) {
		var command meta.ElectLeaders
		image := b.Image()
		for i, item := range items {
			if p := item.PartitionIn(image); p != nil && p.LeaderEpoch == item.LeaderEpoch {
				command.Elections = append(command.Elections, failed.Elections[i])
			}
		}
		if _, err := b.electSuccessors(b.closing, decidedOn, command); err == nil {
			return true
		}
	}
	return false
}

func handedOver(image *meta.Image, item *rpc.HandoverItem) bool {
	p := item.PartitionIn(image)
	return p != nil && slices.Contains(item.Candidates, p.Leader)
}

// handOver has the leaders of partitions pass them on, and returns one error per item.
func (b *Broker) handOver(ctx context.Context, image *meta.Image, items []rpc.HandoverItem) []error {
	ctx, cancel := b.node.WithClosing(ctx)
	defer cancel()
	done, rest := rpc.RequestHandovers(ctx, b.calls.handover, image, items)
	_, err := b.electSuccessors(ctx, image, rest)
	if err == nil {
		err = errNoSuccessor
	}
	failed := func(image *meta.Image) (errs []error, count int) {
		errs = make([]error, len(items))
		for i := range items {
			if !handedOver(image, &items[i]) {
				errs[i], count = err, count+1
			}
		}
		return errs, count
	}
	b.node.AwaitFor(ctx, node.ProposalTimeout, func(image *meta.Image) bool {
		_, count := failed(image)
		return count <= len(items)-done-len(rest.Elections)
	})
	errs, _ := failed(b.Image())
	return errs
}

// handOverBeforeReassigning moves the leaderships that a command would take away at once, because it adds no replica
// that must catch up. The command has one item for each nil in errs; those whose handover fails are removed.
func (b *Broker) handOverBeforeReassigning(ctx context.Context, image *meta.Image, command meta.ReassignPartitions, errs []error) (rest meta.ReassignPartitions) {
	after, _, _, err := meta.Apply(image, image.Index+1, command)
	if err != nil {
		return command
	}
	var items []rpc.HandoverItem
	itemOf := map[int]int{}
	for n, r := range command.Partitions {
		item := rpc.HandoverItem{Topic: r.Topic, Partition: r.Partition}
		if old, next := item.PartitionIn(image), item.PartitionIn(after); old.Leader != meta.NoLeader && old.Leader != next.Leader {
			item.LeaderEpoch, item.Candidates = old.LeaderEpoch, next.Replicas
			itemOf[n], items = len(items), append(items, item)
		}
	}
	failures, n := b.handOver(ctx, image, items), 0
	for i := range errs {
		if errs[i] != nil {
			continue
		}
		if at, moves := itemOf[n]; moves && failures[at] != nil {
			errs[i] = fmt.Errorf("no remaining replica can take over from the leader: %w", failures[at])
		} else {
			rest.Partitions = append(rest.Partitions, command.Partitions[n])
		}
		n++
	}
	return rest
}
