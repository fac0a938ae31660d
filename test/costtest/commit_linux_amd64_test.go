package costtest

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
)

// findGroups gives each lane a group that the first node coordinates. Consecutive names hash to consecutive partitions.
func (r *rig) findGroups() {
	name := 'A'
	for _, l := range r.lanes {
		must(r.t, devcluster.Await(r.t.Context(), "a coordinator", func(context.Context) error {
			for range 2 * nodes {
				l.group = fmt.Sprintf("group-%c", name)
				found := exchange[*kmsg.FindCoordinatorResponse](l, &kmsg.FindCoordinatorRequest{CoordinatorKey: l.group})
				if found.ErrorCode != 0 || found.NodeID == int32(r.leader.ID) {
					break
				}
				name++
			}
			return l.tryCommit()
		}))
		name++
	}
}

// tryCommit commits an offset for every partition.
func (l *lane) tryCommit() error {
	offsets := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for partition := range int32(lanes) {
		offsets.Partitions = append(offsets.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: partition, Offset: l.last})
	}
	request := &kmsg.OffsetCommitRequest{Version: 9, Group: l.group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{offsets}}
	return kerr.ErrorForCode(exchange[*kmsg.OffsetCommitResponse](l, request).Topics[0].Partitions[0].ErrorCode)
}

func (l *lane) commit() { must(l.t, l.tryCommit()) }
