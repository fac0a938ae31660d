package rpc

import (
	"context"
	"slices"

	"ringlog/meta"
)

// handoversPerCall bounds the size of a Handover request.
const handoversPerCall = 2048

// HandoverItem asks the leader of a partition to pass it to the first candidate that holds all acknowledged records.
type HandoverItem struct {
	Topic       [16]byte // a meta.TopicID, which JSON cannot decode
	Partition   int32
	LeaderEpoch int32
	Candidates  []int32
}

// HandoverStub calls Handover. The response says for each item whether one of its candidates now leads.
type HandoverStub = Stub[[]HandoverItem, []bool]

// RequestHandovers sends each item to its partition's leader in image, and returns how many were carried out. Nobody
// can vouch for a successor in a partition without a leader. For those it returns the election of the first in-sync
// candidate that has a log, which the caller may propose.
func RequestHandovers(ctx context.Context, stub HandoverStub, image *meta.Image, items []HandoverItem) (done int, rest meta.ElectLeaders) {
	byLeader := map[int32][]HandoverItem{}
	var leaders []int32
	for _, item := range items {
		p := item.PartitionIn(image)
		if p == nil {
			continue
		}
		if p.Leader == meta.NoLeader {
			at := slices.IndexFunc(item.Candidates, func(broker int32) bool {
				log, _ := p.Log(broker)
				return log.Made && slices.Contains(p.ISR, broker)
			})
			if at >= 0 {
				rest.Elections = append(rest.Elections, meta.Election{Topic: item.Topic, Partition: item.Partition, Leader: item.Candidates[at]})
			}
			continue
		}
		if byLeader[p.Leader] == nil {
			leaders = append(leaders, p.Leader)
		}
		byLeader[p.Leader] = append(byLeader[p.Leader], item)
	}
	counts, _ := Each(leaders, func(leader int32) (count int, err error) {
		for chunk := range slices.Chunk(byLeader[leader], handoversPerCall) {
			moved, err := stub.Call(ctx, leader, chunk)
			if err != nil {
				return 0, err
			}
			count += len(slices.DeleteFunc(moved, func(ok bool) bool { return !ok }))
		}
		return count, nil
	})
	for _, count := range counts {
		done += count
	}
	return done, rest
}

// PartitionIn returns the item's partition, or nil if the image lacks it.
func (h *HandoverItem) PartitionIn(image *meta.Image) *meta.Partition {
	if topic, ok := image.TopicByID(h.Topic); ok {
		if p, ok := topic.Partition(h.Partition); ok {
			return p
		}
	}
	return nil
}
