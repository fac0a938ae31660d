package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
)

func TestGroupsAreAskedWithinAWindow(t *testing.T) {
	for _, count := range []int{0, 1, 3*groupsAtOnceMax + 1} {
		started, finished, most := 0, 0, 0
		askGroups(count, func(i int) broker.GroupAnswer {
			if i != started {
				t.Fatalf("started %d, want %d", i, started)
			}
			started++
			most = max(most, started-finished)
			return broker.GroupAnswer{}
		}, func(int, broker.GroupAnswer) { finished++ })
		if finished != count || most != min(count, groupsAtOnceMax) {
			t.Errorf("finished %d of %d, with %d at once", finished, count, most)
		}
	}
}

func TestRequestsMayNameManyGroups(t *testing.T) {
	ids := make([]string, 30_000)
	for i := range ids {
		ids[i] = "spark-kafka-source-6fa459ea-ee8a-3ca4-894e-db77e160355e-1234567890-driver-0"
	}
	accepts := func(groupsBytes int64, body kmsg.Request) bool {
		p := &Protocol{controlBytesMax: controlBytesMaxDefault, controlElementsMax: controlElementsMax(groupsBytes)}
		r := &request{requestHeader: requestHeader{key: body.Key(), version: body.GetVersion()}, api: registry[body.Key()], body: body.AppendTo(nil)}
		return p.checkControlSize(r) == nil
	}
	for _, body := range []kmsg.Request{
		&kmsg.DescribeGroupsRequest{Groups: ids}, &kmsg.DeleteGroupsRequest{Groups: ids}, &kmsg.ConsumerGroupDescribeRequest{Groups: ids},
		&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: ids}, &kmsg.StreamsGroupDescribeRequest{Groups: ids},
		&kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: ids}, &kmsg.DescribeTransactionsRequest{TransactionalIDs: ids},
	} {
		if !accepts(0, body) {
			t.Errorf("%T is rejected", body)
		}
	}
	million := &kmsg.DeleteGroupsRequest{Groups: make([]string, 1<<20)}
	if accepts(256<<20, million) || !accepts(1<<30, million) {
		t.Error("the number of names must follow the limit on groups")
	}
}
