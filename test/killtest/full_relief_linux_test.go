package killtest

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// TestAllDisksAreFull makes every delay a day long, so that space which does not return at once does not return at all.
func TestAllDisksAreFull(t *testing.T) {
	testenv.SoakOnly(t)
	for _, c := range []struct {
		name         string
		nodes, disks int
		lastBlock    bool // another program takes the minimum too
		minimum      int
	}{
		{"standalone", 1, 2, false, keptBytes},
		{"standalone to the last block", 1, 2, true, keptBytes},
		{"standalone without a minimum", 1, 1, true, 0},
		{"cluster", 3, 1, false, keptBytes},
		{"cluster to the last block", 3, 1, true, keptBytes},
	} {
		for name, command := range map[string]string{
			"delete": "topic delete large --yes", "trim": "topic trim large --to end --yes", "retention": "config set topic large retention.ms=1ms --yes",
		} {
			t.Run(c.name+" "+name, func(t *testing.T) {
				s := &diskSite{t: t}
				var disks []*loopfs.FileSystem
				var err error
				s.Cluster, err = devcluster.New(devcluster.Options{
					Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: c.nodes, BasePort: ringlogtest.ClusterPorts(t),
					Settings: []string{"ringlog.journal.bytes=4MiB", "shards=2", "ringlog.shard.placement=even", fmt.Sprint("ringlog.disk.free.min.bytes=", c.minimum),
						"log.segment.delete.delay.ms=86400000", "log.retention.check.interval.ms=86400000"},
					Place: func(n *devcluster.Node) {
						var paths []string
						for range c.disks {
							disks = append(disks, loopfs.New(t, loopfs.Ext4, 256<<20))
							paths = append(paths, disks[len(disks)-1].Path)
						}
						n.DataDir = strings.Join(paths, ",")
					},
				})
				s.must(err)
				for _, flag := range []string{"--peers", "--peer-addr"} {
					if n := s.Nodes[0]; c.nodes == 1 {
						at := slices.Index(n.Argv, flag)
						n.Argv = slices.Delete(n.Argv, at, at+2)
					}
				}
				t.Cleanup(s.Kill)
				s.must(s.Start(t.Context()))
				run := func(line string) {
					output, err := exec.CommandContext(t.Context(), ringlogtest.Binary(t), append(strings.Fields(line), "--brokers", strings.Join(s.Brokers(), ","))...).CombinedOutput()
					if err != nil {
						t.Fatalf("%s: %v: %s", line, err, output)
					}
				}
				client := newClient(t, s.Nodes[0].Kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
					kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.ProducerLinger(0), kgo.ProduceRequestTimeout(2*time.Second), kgo.MetadataMinAge(20*time.Millisecond))
				send := func(topic string, partition int) bool {
					return client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: int32(partition), Value: make([]byte, 512<<10)}).FirstErr() == nil
				}
				write := func(topic string, partitions, mebibytes int) {
					for i := range 2 * mebibytes {
						await(t, "a record is stored in "+topic, func() bool { return send(topic, i%partitions) })
					}
				}
				run("topic create live -p 2")
				write("live", 2, 1)
				run("topic create large -p 8")
				write("large", 8, 80*c.disks)
				for _, fs := range disks {
					if b := newBallast(t, fs); c.lastBlock {
						b.fill()
					} else {
						b.leave(keptBytes + 2<<20)
					}
				}
				await(t, "produce requests are rejected", func() bool { return !send("live", 0) && !send("live", 1) })

				run(command)
				began := time.Now()
				write("live", 2, 1)
				t.Logf("records were stored again after %v", time.Since(began))
				write("live", 2, 16*c.disks)
				s.must(s.AwaitInSync(t.Context()))
			})
		}
	}
}
