package killtest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/disks"
	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// TestSeveralDisks breaks one of three loop devices of a broker under acks=all load.
func TestSeveralDisks(t *testing.T) {
	t.Parallel()
	fail := func(s *diskSite) { s.loseDisk(s.victim.Fail) }
	unmount := func(s *diskSite) { s.loseDisk(s.victim.Detach) }
	for _, c := range []struct {
		name  string
		nodes int
		kind  loopfs.Kind
		fault func(*diskSite) // also repairs it
		quick bool
	}{
		{"cluster ext4 fails", 3, loopfs.Ext4, fail, true},
		{"cluster xfs fails", 3, loopfs.XFS, fail, false},
		{"cluster ext4 unmounted", 3, loopfs.Ext4, unmount, false},
		{"cluster ext4 full", 3, loopfs.Ext4, (*diskSite).fillDisk, false},
		{"cluster metadata disk fails", 3, loopfs.Ext4, (*diskSite).loseMetadataDisk, false},
		{"standalone ext4 fails", 1, loopfs.Ext4, fail, false},
		{"standalone xfs unmounted", 1, loopfs.XFS, unmount, false},
		{"standalone xfs full", 1, loopfs.XFS, (*diskSite).fillDisk, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if !c.quick {
				testenv.SoakOnly(t)
			}
			s := startDiskSite(t, c.nodes, c.kind)
			load := startLoad(t, s.subjects, rand.New(rand.NewPCG(4, 4)))
			t.Cleanup(load.stop)
			s.awaitProgress()
			c.fault(s)
			s.awaitWhole()
			s.awaitProgress()
			load.finish()
			s.verify()
			t.Log(totals(s.subjects))
		})
	}
}

// diskSite is a standalone broker or a cluster whose node 1 has three loop devices. The metadata is on the first.
type diskSite struct {
	*devcluster.Cluster
	t      *testing.T
	node   *devcluster.Node
	first  *loopfs.FileSystem
	victim *loopfs.FileSystem // the last
	// mayExit is set while node 1 has reason to exit.
	mayExit atomic.Bool
	client  *kgo.Client // sends each record once, with acks=all
	// subjects begin with one that has no replica but that on node 1.
	subjects []*subject
	// hit lists the partitions on the victim by topic.
	hit map[string][]int32
}

func startDiskSite(t *testing.T, nodes int, kind loopfs.Kind) *diskSite {
	s := &diskSite{t: t, hit: map[string][]int32{}}
	var paths []string
	for range 3 {
		s.victim = loopfs.New(t, kind, fullDiskBytes)
		s.first = cmp.Or(s.first, s.victim)
		paths = append(paths, s.victim.Path) // a mount point, which is left as an empty directory
	}
	var err error
	s.Cluster, err = devcluster.New(devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: nodes, BasePort: ringlogtest.ClusterPorts(t),
		Settings: []string{"ringlog.journal.bytes=4MiB", "replica.lag.time.max.ms=5000"},
		Place: func(n *devcluster.Node) {
			if n.ID == 1 {
				n.DataDir = strings.Join(paths, ",")
			}
		},
		OnExit: func(n *devcluster.Node, err error) {
			if n.ID != 1 || !s.mayExit.Load() {
				t.Error(err)
			}
		},
	})
	s.must(err)
	s.node = s.Nodes[0]
	s.subjects = []*subject{{topic: "single", replicas: []int32{1}}}
	if nodes == 1 {
		for _, flag := range []string{"--peers", "--peer-addr"} {
			at := slices.Index(s.node.Argv, flag)
			s.node.Argv = slices.Delete(s.node.Argv, at, at+2)
		}
	} else {
		s.subjects = append(s.subjects, &subject{topic: "led", replicas: []int32{1, 2, 3}}, &subject{topic: "followed", replicas: []int32{2, 3, 1}})
	}
	t.Cleanup(s.Kill)
	s.must(s.Start(t.Context()))
	s.must(s.AwaitInSync(t.Context()))
	for _, topic := range s.subjects {
		topic.partitions, topic.retries, topic.interval = 6, true, testenv.Volume(150*time.Millisecond, 10*time.Millisecond)
		topic.configs = map[string]string{"segment.bytes": "1048576", "min.insync.replicas": fmt.Sprint(min(len(topic.replicas), 2))}
		topic.options = []kgo.Opt{kgo.StopProducerOnDataLossDetected(), kgo.SeedBrokers(s.Brokers()...)}
		topic.create(t, s.node.Kafka)
	}
	s.client = newClient(t, s.node.Kafka, kgo.SeedBrokers(s.Brokers()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.DisableIdempotentWrite(), kgo.RecordRetries(0), kgo.UnknownTopicRetries(0), kgo.ProducerLinger(0))
	s.awaitWhole()
	for _, r := range s.disk().Replicas {
		s.hit[r.Topic] = append(s.hit[r.Topic], r.Partition)
	}
	for _, topic := range s.subjects {
		if n := len(s.hit[topic.topic]); n == 0 || n == int(topic.partitions) {
			t.Fatalf("topic %s is not spread over the disks:\n%s", topic.topic, s.run(0, "disk", "list", "--replicas"))
		}
	}
	watch(t, s.node.Kafka, s.subjects)
	return s
}

// loseDisk takes the victim away, restarts the broker without it, and brings it back.
func (s *diskSite) loseDisk(fault func()) {
	fault()
	s.awaitDisk(adminwire.DiskOffline)
	s.await("only the disk's replicas to be offline", func(ctx context.Context) error {
		return errors.Join(s.forgetRebuilt(ctx), s.checkPartitions(ctx, s.degraded))
	})
	s.awaitDegraded()

	s.node.Kill()
	s.victim.Remount()
	s.victim.Detach()
	s.must(s.node.Start(s.t.Context()))
	s.awaitDegraded()
	s.must(s.node.Stop())
	if entries, err := os.ReadDir(s.victim.Path); err != nil || len(entries) > 0 {
		s.t.Fatalf("the broker wrote into the empty mount point: %v, %v", entries, err)
	}
	if len(s.Nodes) > 1 && !strings.Contains(s.planRecovery(1), "cannot read the disk "+s.victim.Path) {
		s.t.Error("cluster recover does not name the missing disk")
	}

	s.victim.Remount()
	s.must(s.node.Start(s.t.Context()))
}

// loseMetadataDisk stops the whole node, which must not start anew while that disk is missing.
func (s *diskSite) loseMetadataDisk() {
	s.mayExit.Store(true)
	s.first.Fail()
	await(s.t, "node 1 exits", func() bool { return !s.node.Running() })
	for _, topic := range s.subjects[1:] {
		s.awaitServing(topic, 0)
	}
	s.first.Remount()
	s.first.Detach()
	if err := s.node.Start(s.t.Context()); err == nil || !strings.Contains(err.Error(), "mount that directory") {
		s.t.Fatalf("startup without the metadata disk: %v", err)
	}
	s.mayExit.Store(false)
	s.first.Remount()
	s.must(s.node.Start(s.t.Context()))
}

// forgetRebuilt allows for a log that failed just before its disk did: the broker copies it to another disk.
func (s *diskSite) forgetRebuilt(ctx context.Context) error {
	found, err := disks.List(ctx, s.client, 1)
	for _, d := range found { // the offline disk lists none
		for _, r := range d.Replicas {
			if r.Topic != s.subjects[0].topic && !r.Failed {
				s.hit[r.Topic] = slices.DeleteFunc(s.hit[r.Topic], func(partition int32) bool { return partition == r.Partition })
			}
		}
	}
	return err
}

// degraded reports whether node 1's replica is offline and out of sync if it is on the victim, and in sync otherwise.
func (s *diskSite) degraded(topic *subject, p *kmsg.MetadataResponseTopicPartition) bool {
	if !slices.Contains(s.hit[topic.topic], p.Partition) {
		return len(p.ISR) == len(p.Replicas) && len(p.OfflineReplicas) == 0 && p.Leader > 0
	}
	moved := p.Leader > 1 && !slices.Contains(p.ISR, 1)
	return slices.Equal(p.OfflineReplicas, []int32{1}) && (moved || len(p.Replicas) == 1 && p.Leader < 0)
}

// awaitDegraded checks what clients and operators see while the victim is offline.
func (s *diskSite) awaitDegraded() {
	s.awaitDisk(adminwire.DiskOffline)
	s.awaitPartitions("only the disk's replicas to be offline", s.degraded)
	s.awaitOthersServing()
	if output := s.run(1, "cluster", "status"); !strings.Contains(output, "disk "+s.victim.Path+"/logs of broker 1 is offline") {
		s.t.Errorf("cluster status does not name the disk:\n%s", output)
	}
}

// fillDisk lets another process take the victim's last block, and then give the space back.
func (s *diskSite) fillDisk() {
	ballast := newBallast(s.t, s.victim)
	ballast.fill()
	single := s.subjects[0]
	s.await("a rejected produce", func(ctx context.Context) error {
		for single.sendTo(ctx, s.client, s.hit[single.topic][0], 100) == nil { // uses up the preallocated space
		}
		return ctx.Err()
	})
	s.awaitDisk(adminwire.DiskFull)
	for _, topic := range s.subjects[1:] {
		partition := s.hit[topic.topic][0]
		s.await("the full replica to leave the ISR", func(ctx context.Context) error {
			_ = topic.sendTo(ctx, s.client, partition, 100)
			return s.checkPartitions(ctx, func(of *subject, p *kmsg.MetadataResponseTopicPartition) bool {
				return of != topic || p.Partition != partition || !slices.Contains(p.ISR, 1)
			})
		})
	}
	s.awaitOthersServing()
	s.awaitPartitions("the other disks' replicas to be in sync", func(topic *subject, p *kmsg.MetadataResponseTopicPartition) bool {
		return len(p.ISR) == len(p.Replicas) || slices.Contains(s.hit[topic.topic], p.Partition)
	})
	late := &subject{topic: "late", partitions: 6, replicas: []int32{1}}
	s.must(late.createTopic(s.t.Context(), s.client, nil))
	if slices.ContainsFunc(s.disk().Replicas, func(r disks.Replica) bool { return r.Topic == late.topic }) {
		s.t.Error("a new partition was placed on the full disk")
	}
	ballast.remove()
}

// awaitOthersServing produces to every partition that does not depend on the victim.
func (s *diskSite) awaitOthersServing() {
	for _, topic := range s.subjects {
		for partition := range topic.partitions {
			if len(topic.replicas) > 1 || !slices.Contains(s.hit[topic.topic], partition) {
				s.awaitServing(topic, partition)
			}
		}
	}
}

func (s *diskSite) awaitServing(topic *subject, partition int32) {
	s.await(fmt.Sprintf("a produce to %s-%d", topic.topic, partition), func(ctx context.Context) error { return topic.sendTo(ctx, s.client, partition, 1) })
}

// awaitWhole waits until all replicas are in sync and the victim has those that it had.
func (s *diskSite) awaitWhole() {
	s.awaitDisk(adminwire.DiskOnline)
	s.awaitPartitions("all replicas to be in sync", func(_ *subject, p *kmsg.MetadataResponseTopicPartition) bool {
		return p.Leader > 0 && len(p.ISR) == len(p.Replicas) && len(p.OfflineReplicas) == 0
	})
	found := s.disk().Replicas
	for topic, partitions := range s.hit {
		for _, partition := range partitions {
			if !slices.ContainsFunc(found, func(r disks.Replica) bool { return r.Topic == topic && r.Partition == partition && !r.Failed }) {
				s.t.Errorf("the disk came back without %s-%d: %+v", topic, partition, found)
			}
		}
	}
}

// awaitProgress waits until each topic has acknowledged more records.
func (s *diskSite) awaitProgress() {
	for _, topic := range s.subjects {
		before := topic.history.Acknowledged()
		await(s.t, topic.topic+" acknowledges records", func() bool {
			return topic.history.Acknowledged() > before+testenv.Volume(10, 100)
		})
	}
}

// verify looks for every acknowledged record through the leaders, and then in the files of node 1.
func (s *diskSite) verify() {
	readAndCheck(s.t, s.node.Kafka, s.subjects)
	s.awaitWhole()
	s.must(s.node.Stop())
	if len(s.Nodes) > 1 && strings.Contains(s.planRecovery(0), string(meta.SurvivorLogMissing)) {
		s.t.Error("cluster recover misses the logs of some disks")
	}
	s.run(0, "dump", "--verify", "--data-dir", s.victim.Path)
	for _, topic := range s.subjects {
		topic.reread()
		for lines := json.NewDecoder(strings.NewReader(s.run(0, "dump", topic.topic, "--records", "--json", "--data-dir", s.victim.Path))); lines.More(); {
			var r struct {
				Partition int32
				Offset    int64
				Text      string `json:"value"`
				Binary    []byte `json:"value_base64"`
			}
			s.must(lines.Decode(&r))
			topic.log[r.Partition] = append(topic.log[r.Partition], history.Record{Partition: r.Partition, Offset: r.Offset, ID: idOf(topic.topic, append(r.Binary, r.Text...))})
		}
		topic.check(s.t)
	}
}

func (s *diskSite) planRecovery(code int) string {
	return s.run(code, "cluster", "recover", "--dry-run", "--copy", "--json", "--data-dir", strings.Split(s.node.DataDir, ",")[0])
}

// disk describes the victim.
func (s *diskSite) disk() (victim disks.Disk) {
	s.await("DescribeLogDirs", func(ctx context.Context) error {
		found, err := disks.List(ctx, s.client, 1)
		if err == nil && (len(found) != 3 || found[0].State != adminwire.DiskOnline || found[1].State != adminwire.DiskOnline) {
			s.t.Fatalf("the other disks are not online: %+v", found)
		} else if err == nil {
			victim = found[2]
		}
		return err
	})
	return victim
}

func (s *diskSite) awaitDisk(want adminwire.DiskState) {
	s.await("the disk to be "+string(want), func(context.Context) error {
		if d := s.disk(); d.State != want {
			return fmt.Errorf("%+v", d)
		}
		return nil
	})
}

func (s *diskSite) awaitPartitions(what string, holds func(*subject, *kmsg.MetadataResponseTopicPartition) bool) {
	s.await(what, func(ctx context.Context) error { return s.checkPartitions(ctx, holds) })
}

// checkPartitions asks every broker, because each must know of the offline replicas.
func (s *diskSite) checkPartitions(ctx context.Context, holds func(*subject, *kmsg.MetadataResponseTopicPartition) bool) error {
	request := kmsg.NewPtrMetadataRequest()
	for _, topic := range s.subjects {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &topic.topic})
	}
	for _, broker := range s.client.SeedBrokers() {
		metadata, err := request.RequestWith(ctx, broker)
		if err != nil {
			return err
		}
		for i, topic := range metadata.Topics {
			if topic.ErrorCode != 0 {
				return fmt.Errorf("%s has error %d", *topic.Topic, topic.ErrorCode)
			}
			for _, p := range topic.Partitions {
				if !holds(s.subjects[i], &p) {
					return fmt.Errorf("%s: %+v", *topic.Topic, p)
				}
			}
		}
	}
	return nil
}

// run expects an exit code and returns the output.
func (s *diskSite) run(code int, arguments ...string) string {
	s.t.Helper()
	command := exec.CommandContext(s.t.Context(), ringlogtest.Binary(s.t), arguments...)
	command.Env = append(os.Environ(), "RINGLOG_BROKERS="+s.node.Kafka)
	if !slices.Contains(arguments, "--data-dir") {
		command.Args = append(command.Args, "--timeout", "1m")
	}
	output, err := command.CombinedOutput()
	if command.ProcessState.ExitCode() != code {
		s.t.Fatalf("ringlog %s: %v, want exit code %d:\n%s", arguments, err, code, output)
	}
	return string(output)
}

func (s *diskSite) await(what string, check func(context.Context) error) {
	s.t.Helper()
	s.must(devcluster.Await(s.t.Context(), what, check))
}

func (s *diskSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
