package ringlogtest

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
)

// StreamsMember is a scripted member of a streams group on a standalone broker. It is alone in its process.
type StreamsMember struct {
	t       testing.TB
	via     kmsg.Requestor
	request kmsg.StreamsGroupHeartbeatRequest
}

// JoinStreams joins a group whose one subtopology reads the sources and has the changelog GROUP-store-changelog.
func JoinStreams(t testing.TB, via kmsg.Requestor, group, id string, sources ...string) *StreamsMember {
	t.Helper()
	m := &StreamsMember{t, via, kmsg.StreamsGroupHeartbeatRequest{
		Group: group, MemberID: id, ProcessID: &id, RebalanceTimeoutMillis: 300_000,
		ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: sources, StateChangelogTopics: []kmsg.TopicInfo{{Topic: group + "-store-changelog"}}}}},
	}}
	lookup := kmsg.FindCoordinatorRequest{CoordinatorKey: group, CoordinatorKeys: []string{group}}
	if _, err := lookup.RequestWith(t.Context(), via); err != nil {
		t.Fatal(err)
	}
	m.Heartbeat()
	m.request.Topology = nil
	return m
}

// Heartbeat reports the tasks of the previous response as owned. It retries until the coordinator accepts it.
func (m *StreamsMember) Heartbeat() {
	m.t.Helper()
	err := devcluster.Await(m.t.Context(), "a streams heartbeat succeeds", func(ctx context.Context) error {
		response, err := m.request.RequestWith(ctx, m.via)
		if err != nil {
			return err
		}
		if response.ErrorCode != 0 {
			return fmt.Errorf("error code %d", response.ErrorCode)
		}
		if m.request.MemberEpoch = response.MemberEpoch; response.ActiveTasks != nil {
			m.request.ActiveTasks, m.request.StandbyTasks = response.ActiveTasks, response.StandbyTasks
		}
		return nil
	})
	if err != nil {
		m.t.Fatal(err)
	}
}

// Leave leaves the group.
func (m *StreamsMember) Leave() {
	m.t.Helper()
	m.request.MemberEpoch = -1
	m.Heartbeat()
}
