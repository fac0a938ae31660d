package disks

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// unlistedLogs is a broker whose disk lists no replica. It reports these tags in turn, and then repeats the last.
type unlistedLogs struct{ tags []string }

func (b *unlistedLogs) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	dir := kmsg.DescribeLogDirsResponseDir{Dir: "/a/logs", IsCordoned: true}
	dir.UnknownTags.Set(adminwire.DiskTag, []byte(b.tags[0]))
	b.tags = b.tags[min(1, len(b.tags)-1):]
	return &kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{dir}}, nil
}

func TestDrainNeedsAnEmptyDisk(t *testing.T) {
	const held = `{"state":"online","held":1,"first_held":"0f0f"}`
	drain := func(timeout time.Duration, tags ...string) error {
		_, err := Mover{Broker: &unlistedLogs{tags}, Timeout: timeout}.Execute(t.Context(), Goal{From: "/a"}, func(Progress) {})
		return err
	}
	if err := drain(time.Millisecond, held); err == nil || !strings.Contains(err.Error(), "0f0f") {
		t.Errorf("with a log that stays: %v", err)
	}
	if err := drain(time.Hour, held, `{"state":"online"}`); err != nil {
		t.Errorf("with a log that goes: %v", err)
	}
}
