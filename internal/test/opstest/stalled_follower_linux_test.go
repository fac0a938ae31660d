package opstest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/drill/devcluster"
	"ringlog/internal/testkit/faultfs"
)

// The long session keeps the controller from fencing the follower.
func TestFollowerWithAHungDiskIsRemovedAndReported(t *testing.T) {
	t.Parallel()
	disk := faultfs.New(t)
	s := newSite(t, "ringlog.disk.free.min.bytes=0", "broker.session.timeout.ms=60000")
	t.Cleanup(disk.Heal)
	setDisks(s.Nodes[2], s.Nodes[2].DataDir, disk.Path)
	must(t, s.Start(t.Context()))
	s.createOn("t", 1, 2, 3)
	s.run(fmt.Sprintf("disk move t --to %s --broker 3", disk.Path), "")
	verify := s.load("t")
	must(t, s.AwaitInSync(t.Context()))

	disk.Hang(faultfs.Flush, "*")
	s.eventually("cluster status", "broker 3 has stalled commits")
	if s.total("ringlog_replication_stall_removals_total") == 0 {
		t.Error("no removal was counted")
	}
	disk.Heal()
	must(t, s.AwaitInSync(t.Context()))
	verify()
}

// BenchmarkFrozenFollower reports the longest acks=all wait while a follower is stopped for 12 s.
func BenchmarkFrozenFollower(b *testing.B) {
	for _, leadsQuorum := range []bool{false, true} {
		b.Run(fmt.Sprint("leads-quorum=", leadsQuorum), func(b *testing.B) {
			var longest time.Duration
			for b.Loop() {
				s := startSite(b)
				controller := runJSON[struct{ Controller int32 }](s, "cluster status").Controller
				frozen := s.Nodes[slices.IndexFunc(s.Nodes, func(n *devcluster.Node) bool { return (n.ID == controller) == leadsQuorum })]
				s.createOn("t", frozen.ID%3+1, (frozen.ID+1)%3+1, frozen.ID)
				client := s.client()
				produce := func(d time.Duration) {
					for end := time.Now().Add(d); time.Now().Before(end); _ = devcluster.Sleep(b.Context(), 5*time.Millisecond) {
						began := time.Now()
						must(b, client.ProduceSync(b.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 1000)}).FirstErr())
						longest = max(longest, time.Since(began))
					}
				}
				before := longest
				produce(3 * time.Second)
				longest = before
				frozen.Pause()
				produce(12 * time.Second)
				frozen.Resume()
				s.Kill()
			}
			b.ReportMetric(longest.Seconds(), "s-longest")
		})
	}
}
