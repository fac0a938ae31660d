package opstest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/faultfs"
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

// followedBy creates topic t, warms up a producer, and returns it with one follower.
func (s *site) followedBy(quorumLeader bool) (*devcluster.Node, *kgo.Client) {
	controller := runJSON[struct{ Controller int32 }](s, "cluster status").Controller
	follower := s.Nodes[slices.IndexFunc(s.Nodes, func(n *devcluster.Node) bool { return (n.ID == controller) == quorumLeader })]
	s.createOn("t", follower.ID%3+1, (follower.ID+1)%3+1, follower.ID)
	client := s.client()
	s.timeProduces(client, 3*time.Second)
	must(s.t, s.AwaitInSync(s.t.Context()))
	return follower, client
}

// timeProduces sends acks=all records one at a time. It returns the longest wait, and when the last one over 250 ms ended.
func (s *site) timeProduces(client *kgo.Client, d time.Duration) (longest, normalAfter time.Duration) {
	for start := time.Now(); time.Since(start) < d; _ = pacing.Sleep(s.t.Context(), 5*time.Millisecond) {
		began := time.Now()
		must(s.t, client.ProduceSync(s.t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 1000)}).FirstErr())
		took := time.Since(began)
		if longest = max(longest, took); took > 250*time.Millisecond {
			normalAfter = time.Since(start)
		}
	}
	return longest, normalAfter
}

// BenchmarkFrozenFollower reports the longest acks=all wait while a follower is stopped for 12 s.
func BenchmarkFrozenFollower(b *testing.B) {
	for _, leadsQuorum := range []bool{false, true} {
		b.Run(fmt.Sprint("leads-quorum=", leadsQuorum), func(b *testing.B) {
			var longest time.Duration
			for b.Loop() {
				s := startSite(b)
				frozen, client := s.followedBy(leadsQuorum)
				frozen.Pause()
				wait, _ := s.timeProduces(client, 12*time.Second)
				longest = max(longest, wait)
				frozen.Resume()
				s.Kill()
			}
			b.ReportMetric(longest.Seconds(), "s-longest")
		})
	}
}

// BenchmarkSlowFollower limits a follower's only disk to two writes a second for 25 s. It reports when acks=all was normal
// again (25 s means never), the share of status checks that named the follower, and how often it left the ISR.
func BenchmarkSlowFollower(b *testing.B) {
	const period = 25 * time.Second
	checks := []time.Duration{5 * time.Second, 12 * time.Second, 20 * time.Second}
	for _, leadsQuorum := range []bool{false, true} {
		b.Run(fmt.Sprint("leads-quorum=", leadsQuorum), func(b *testing.B) {
			var longest, normalAfter time.Duration
			var reported, shrinks int64
			for b.Loop() {
				s, disks := startSiteOnFaultyDisks(b)
				slow, client := s.followedBy(leadsQuorum)
				shrinks -= s.total("ringlog_replication_isr_shrinks_total")
				disks[slow.ID-1].SlowWrites(500 * time.Millisecond)
				argv, statuses := s.argv("cluster status"), make(chan string, len(checks))
				for _, after := range checks {
					time.AfterFunc(after, func() {
						output, _ := s.exec(argv) // it fails for an unhealthy cluster
						statuses <- output
					})
				}
				wait, after := s.timeProduces(client, period)
				longest, normalAfter = max(longest, wait), max(normalAfter, after)
				disks[slow.ID-1].Heal()
				for range checks {
					if status := <-statuses; strings.Contains(status, fmt.Sprintf("broker %d has stalled commits", slow.ID)) {
						reported++
					} else if testing.Verbose() {
						b.Log(status)
					}
				}
				must(b, s.AwaitInSync(b.Context()))
				shrinks += s.total("ringlog_replication_isr_shrinks_total")
				s.Kill()
			}
			b.ReportMetric(longest.Seconds(), "s-longest")
			b.ReportMetric(normalAfter.Seconds(), "s-until-normal")
			b.ReportMetric(float64(reported)/float64(b.N*len(checks)), "reported")
			b.ReportMetric(float64(shrinks)/float64(b.N), "removals/op")
		})
	}
}

func startSiteOnFaultyDisks(t testing.TB) (*site, []*faultfs.FileSystem) {
	disks := []*faultfs.FileSystem{faultfs.New(t), faultfs.New(t), faultfs.New(t)} // unmounted after the nodes are killed
	s := newSite(t, "ringlog.disk.free.min.bytes=0")
	for i, disk := range disks {
		t.Cleanup(disk.Heal)
		setDisks(s.Nodes[i], disk.Path)
	}
	must(t, s.Start(t.Context()))
	return s, disks
}
