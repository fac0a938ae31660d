package disks

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

func TestFailedLogIsNotTakenForADisk(t *testing.T) {
	holds := func(p kmsg.DescribeLogDirsResponseDirTopicPartition) []kmsg.DescribeLogDirsResponseDirTopic {
		return []kmsg.DescribeLogDirsResponseDirTopic{{Topic: "orders", Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{p}}}
	}
	dirs := []kmsg.DescribeLogDirsResponseDir{
		{Dir: "/a/logs", TotalBytes: 100, UsableBytes: 40, Topics: holds(kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: 1, Size: 7, OffsetLag: 3, IsFuture: true})},
		{Dir: "/b/logs", TotalBytes: 100, UsableBytes: 1},
		{Dir: "/c/logs", TotalBytes: -1, UsableBytes: -1, ErrorCode: kerr.KafkaStorageError.Code},
		{Dir: "/a/logs/0f", ErrorCode: kerr.KafkaStorageError.Code, Topics: holds(kmsg.DescribeLogDirsResponseDirTopicPartition{Size: 5})},
	}
	dirs[1].UnknownTags.Set(adminwire.DiskTag, []byte(`{"state":"full","reserved_bytes":9}`))
	dirs[1].IsCordoned = true
	want := []Disk{
		{2, "/a/logs", adminwire.DiskOnline, "", 100, 40, nil, []Replica{{"orders", 0, 5, 0, false, true}, {"orders", 1, 7, 3, true, false}}, false, nil, 0, ""},
		{2, "/b/logs", adminwire.DiskFull, "", 100, 1, new(int64(9)), nil, true, nil, 0, ""},
		{2, "/c/logs", adminwire.DiskOffline, "disk /c/logs is offline: KAFKA_STORAGE_ERROR", -1, -1, nil, nil, false, nil, 0, ""},
	}
	if got := fromResponse(2, dirs); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
