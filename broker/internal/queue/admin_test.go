package queue

import (
	"context"
	"encoding/json"
	"io"
	"testing"

	"ringlog/broker/internal/node"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

func TestDescriptionCountsUnlistedJobsForAnOlderLeader(t *testing.T) {
	image := meta.NewImage()
	for _, command := range []meta.Command{
		meta.FormatCluster{ClusterID: "test"},
		meta.RaiseLevel{Level: meta.FeatureDeadJobs.Level()},
		meta.StartBroker{ID: 1, DirectoryID: [16]byte{1}, Host: "localhost", Port: 9092, LogsEpochMax: -1},
		meta.CreateTopics{Topics: []meta.NewTopic{
			{Name: "jobs", ID: meta.TopicID{2}, LogIDs: []meta.LogID{{3}}, ReplicationFactor: 1},
			{Name: meta.OffsetsTopic, ID: meta.TopicID{4}, LogIDs: []meta.LogID{{5}}, ReplicationFactor: 1, Internal: true},
		}},
	} {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	s := &Service{Node: new(node.Node)}
	s.Init(nil).Publish(image, nil)

	// Three jobs die without letters and are listed. Two more get letters.
	state := share.New(0, -1)
	state.KeepDead = true
	for _, dead := range []share.Ack{{Last: 2, Type: share.Reject}, {First: 3, Last: 4, Type: share.Reject}} {
		state.Configure(1, share.Settings{LockMillis: 1000, DeliveryLimit: 5, RecordLocks: 100, DeadLetters: dead.First > 0})
		state.Acquire(dead.First, &share.Batch{First: dead.First, Last: dead.Last}, &share.Request{Holder: 1, Records: 10}, nil)
		if _, err := state.Acknowledge(1, []share.Ack{dead}); err != nil {
			t.Fatal(err)
		}
	}
	entry := group.ShareState{Topic: meta.TopicID{2}}
	entry.Snapshot, _ = state.Snapshot()

	for name, test := range map[string]struct {
		response string
		pagesErr error
		want     int64
	}{
		"release 0.9.0":       {response: `[{"Dead":5}]`, want: 2},
		"without coordinator": {response: `[{"Dead":5}]`, pagesErr: io.EOF, want: 5},
		"this release":        {response: `[{"Dead":5,"DeadUnlisted":1,"CountsUnlisted":true}]`, want: 1},
	} {
		s.calls.shareStatus.Call = func(context.Context, int32, shareStoreRequest) (rows []statusResponse, err error) {
			err = json.Unmarshal([]byte(test.response), &rows)
			return rows, err
		}
		s.calls.shareState.Call = func(context.Context, int32, shareStateRequest) (*group.ShareState, error) {
			return &group.ShareState{Snapshot: entry.Snapshot, Dead: state.DeadPages()}, test.pagesErr
		}
		if rows := s.describeStates(t.Context(), "workers", []group.ShareState{entry}); len(rows) != 1 || rows[0].Dead != 5 || rows[0].DeadUnlisted != test.want {
			t.Errorf("%s: %+v, want %d unlisted jobs", name, rows, test.want)
		}
	}
}
