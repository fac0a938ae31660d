package mirror

import (
	"context"
	"maps"
	"slices"

	"ringlog/group"
	"ringlog/group/queuetag"
	"ringlog/meta"
)

// Progress is copied at every interval and at a promotion. Every unfinished job has at least one attempt left here,
// including one whose dead letter was still pending. If a queue has a position in only some partitions of a topic, the
// others start at their beginning. A partition stops following the source once a worker, a reset or an executed
// re-drive has used it here.

// rangesPerRequest is the number of unfinished ranges and marks at which a request to a coordinator is complete.
const rangesPerRequest = 10_000

// rangeBytes is how many bytes of dead jobs count as one range.
const rangeBytes = 16

type queueRequest struct {
	ImageIndex uint64
	Queue      group.MirrorShare
}

func (s *Service) serveQueue(ctx context.Context, r queueRequest) (group.ShareMirrored, error) {
	return s.broker.MirrorQueue(ctx, r.ImageIndex, r.Queue)
}

func (s *Service) sendQueue(ctx context.Context, queue group.MirrorShare) (group.ShareMirrored, error) {
	coordinator, err := s.broker.FindGroupCoordinator(ctx, queue.GroupID)
	if err != nil {
		return group.ShareMirrored{}, err
	}
	return s.queueCall.Call(ctx, coordinator.ID, queueRequest{s.broker.Image().Index, queue})
}

// capQueue is capOffsets for a share group. It returns the partitions of each request.
func capQueue(queue queueProgress, ids map[string]meta.TopicID, ends map[partitionName]int64, deliveryLimit int16) (chunks [][]group.MirroredShare) {
	ranges, last := 0, -1
	for name, state := range queue {
		end, ok := ends[name]
		if !ok {
			continue
		}
		if last < 0 || ranges >= rangesPerRequest || len(chunks[last]) == offsetsPerRequest {
			chunks, ranges, last = append(chunks, nil), 0, last+1
		}
		chunks[last] = append(chunks[last], group.MirroredShare{Topic: ids[name.topic], Partition: name.partition, Progress: state.Within(end, deliveryLimit)})
		ranges += len(state.Unfinished) + len(state.Recent) + len(state.Pinned)
		for _, page := range state.DeadPages {
			ranges += len(page.Data) / rangeBytes
		}
		if state.DeadList != nil {
			for _, page := range state.DeadList.Packed {
				ranges += len(page.Data) / rangeBytes
			}
		}
	}
	return chunks
}

// storeQueues is storeGroups for share groups. After a failure it removes the position of the queue's re-drive from at.
func (s *Service) storeQueues(ctx context.Context, at positions, topics []*meta.Topic, ends map[partitionName]int64, final bool, f *findings) (changed []string) {
	ids, reportPassed := idsOf(topics), f.notef
	if final && slices.ContainsFunc(topics, copying) {
		reportPassed = f.mistakef
	}
	for _, id := range slices.Sorted(maps.Keys(at.queues)) {
		limit := s.broker.Defaults().ShareGroup(s.broker.Image().GroupConfigs(id)).DeliveryLimit
		var total group.ShareMirrored
		for _, partitions := range capQueue(at.queues[id], ids, ends, int16(limit)) {
			result, err := s.sendQueue(ctx, group.MirrorShare{GroupID: id, Final: final, Partitions: partitions, Undecided: at.undecided[id]})
			if err != nil {
				f.problemf("cannot store the progress of queue %s: %v", id, err)
				delete(at.offsets, id+queuetag.PositionSuffix)
				break
			}
			total.Local, total.Changed, total.Passed = total.Local || result.Local, total.Changed || result.Changed, total.Passed+result.Passed
		}
		if total.Changed {
			changed = append(changed, id)
		}
		if total.Passed > 0 {
			reportPassed("queue %s has its own progress here, and is past %d jobs that are unfinished at the source; delete it here to get them, or promote with --exclude-groups", id, total.Passed)
		} else if total.Local {
			f.notef("queue %s keeps its own progress, because it was used in this cluster", id)
		}
	}
	return changed
}
