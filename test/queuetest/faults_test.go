package queuetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
	"ringlog/client"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	// workerVariable makes the test binary a worker of that protocol.
	workerVariable = "RINGLOG_TEST_WORKER"
	faultQueue     = "jobs"
	partitionCount = 3
	metadataAge    = 100 * time.Millisecond
)

// verdictOn rejects one job in 20, fails one for ever, and fails one at its first attempt.
func verdictOn(job, attempt int) kgo.AckStatus {
	switch {
	case job%20 == 1:
		return kgo.AckReject
	case job%20 == 2, job%20 == 3 && attempt == 1:
		return kgo.AckRelease
	}
	return kgo.AckAccept
}

// runWorker appends "done N" to the journal before it accepts job N, and "confirmed N" once the broker has
// confirmed that. It runs until it is killed or its standard input closes.
func runWorker(protocol, journalPath string, brokers []string) {
	must := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	go func() {
		_, _ = os.Stdin.Read(make([]byte, 1))
		os.Exit(0)
	}()
	journal, err := os.OpenFile(journalPath, os.O_WRONLY|os.O_APPEND, 0)
	must(err)
	handle := func(value []byte, attempt int) kgo.AckStatus {
		job, _ := strconv.Atoi(string(value))
		<-time.After(time.Millisecond) // so that faults meet locked records
		verdict := verdictOn(job, attempt)
		if verdict == kgo.AckAccept {
			fmt.Fprintln(journal, "done", job)
		}
		return verdict
	}
	ctx := context.Background()
	if protocol == "native" {
		c, err := client.Dial(ctx, client.Config{Brokers: brokers})
		must(err)
		config := client.WorkerConfig{Group: faultQueue, Topics: []string{faultQueue}, Concurrency: 2, Prefetch: 8, OnError: func(error) {}}
		panic(c.Work(ctx, config, func(_ context.Context, job client.Job) error {
			return map[kgo.AckStatus]error{kgo.AckReject: client.Reject(nil), kgo.AckRelease: errors.New("failed")}[handle(job.Value, job.Attempt)]
		}))
	}
	var confirmed, failed atomic.Bool
	c, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ShareGroup(faultQueue), kgo.ConsumeTopics(faultQueue), kgo.MetadataMinAge(metadataAge),
		kgo.FetchMaxWait(metadataAge), kgo.ShareMaxRecords(10), kgo.ShareMaxRecordsStrict(), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if !results.Ok() {
				failed.Store(true)
			}
			confirmed.Store(len(results) > 0)
		}))
	must(err)
	for {
		records, accepted := c.PollFetches(ctx).Records(), ""
		confirmed.Store(false)
		failed.Store(false)
		for _, r := range records {
			verdict := handle(r.Value, int(r.DeliveryCount()))
			if r.Ack(verdict); verdict == kgo.AckAccept {
				accepted += fmt.Sprintf("confirmed %s\n", r.Value)
			}
		}
		if must(c.FlushAcks(ctx)); confirmed.Load() && !failed.Load() {
			fmt.Fprint(journal, accepted)
		}
	}
}

// faultRun is a cluster with a producer and three workers.
type faultRun struct {
	*queue
	cluster *devcluster.Cluster
	admin   *kadm.Client
	random  *rand.Rand
	journal string
	workers [3]*exec.Cmd
}

// A record that is delivered after a confirmed accept would be confirmed twice or dead-lettered. That needs no
// clock shared between the workers.
func TestFaultsLoseNoJobAndRepeatNoConfirmedOne(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed()
	t.Log("seed", seed)
	r := &faultRun{cluster: ringlogtest.StartCluster(t, 3, append(quickSettings, "offsets.topic.num.partitions=3", "group.share.min.session.timeout.ms=1000")...), random: rand.New(rand.NewPCG(seed, 0))}
	r.queue = newQueue(t, faultQueue, strings.Join(r.cluster.Brokers(), ","), partitionCount, "share.record.lock.duration.ms=2000", "share.session.timeout.ms=2000", "ringlog.share.retry.backoff.ms=5")
	r.admin, r.journal = kadm.NewClient(r.kafka), filepath.Join(t.TempDir(), "journal")
	check(t, os.WriteFile(r.journal, nil, 0o600))
	for i := range r.workers {
		r.startWorker(i)
	}
	stopProducer := r.startProducer()
	faults := []func(){r.killWorkers, r.killLeader, r.killCoordinator, r.reassign, r.killDeadLetterTopic}
	for range testenv.Volume(1, 20) {
		for _, i := range r.random.Perm(len(faults)) {
			r.awaitProgress()
			began := time.Now()
			faults[i]()
			t.Logf("fault %d took %s", i, time.Since(began))
		}
	}
	r.awaitProgress()
	produced := stopProducer()
	r.awaitDrained(partitionCount)
	r.verify(produced)

	for _, w := range r.workers {
		killProcess(w)
	}
	r.cluster.Kill()
	check(t, r.cluster.Start(t.Context()))
	r.awaitDrained(partitionCount) // from the stored state alone
}

func (r *faultRun) startWorker(i int) {
	protocol, brokers := "kafka", r.brokers
	if i == 0 {
		protocol, brokers = "native", r.cluster.Nodes[0].Native+","+r.cluster.Nodes[1].Native
	}
	command := exec.Command(os.Args[0], r.journal, brokers)
	command.Env, command.Stderr = append(os.Environ(), workerVariable+"="+protocol), os.Stderr
	_, err := command.StdinPipe()
	check(r, err)
	check(r, command.Start())
	r.Cleanup(func() { killProcess(command) })
	r.workers[i] = command
}

// killProcess reports whether the process ran until now.
func killProcess(command *exec.Cmd) bool {
	_, _ = command.Process.Kill(), command.Wait()
	return !command.ProcessState.Exited()
}

// startProducer writes the jobs 0, 1, ... and returns a function that stops it and returns their count.
func (r *faultRun) startProducer() (stop func() int) {
	ctx, cancel := context.WithCancel(r.Context())
	producer := connect(r, r.brokers, kgo.DefaultProduceTopic(r.name), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.UnknownTopicRetries(-1))
	var running sync.WaitGroup
	var failure error
	next := 0
	running.Go(func() {
		for failure == nil && pacing.Sleep(ctx, testenv.Volume(60*time.Millisecond, 20*time.Millisecond)) == nil {
			records := make([]*kgo.Record, 10)
			for i := range records {
				records[i], next = kgo.StringRecord(strconv.Itoa(next)), next+1
			}
			failure = producer.ProduceSync(r.Context(), records...).FirstErr()
		}
	})
	return func() int {
		cancel()
		running.Wait()
		check(r, failure)
		return next
	}
}

// entries counts the journal's lines of one kind by job.
func (r *faultRun) entries(kind string) map[int]int {
	text, err := os.ReadFile(r.journal)
	check(r, err)
	counts := map[int]int{}
	for line := range strings.Lines(string(text)) {
		if number, ok := strings.CutPrefix(line, kind+" "); ok && strings.HasSuffix(line, "\n") {
			job, _ := strconv.Atoi(strings.TrimSpace(number))
			counts[job]++
		}
	}
	return counts
}

func (r *faultRun) awaitProgress() {
	r.Helper()
	target := len(r.entries("confirmed")) + 30
	r.eventually("confirmed accepts", func(context.Context) error {
		if len(r.entries("confirmed")) < target {
			return errors.New("too few")
		}
		return nil
	})
}

func (r *faultRun) eventually(what string, attempt func(context.Context) error) {
	r.Helper()
	check(r, devcluster.Await(r.Context(), what, attempt))
}

func (r *faultRun) killWorkers() {
	for i, w := range r.workers {
		if !killProcess(w) {
			r.Fatalf("worker %d ended by itself", i)
		}
		r.startWorker(i)
	}
}

// crash kills a node and restarts it after outage has returned.
func (r *faultRun) crash(id int32, outage func()) {
	node := r.cluster.Nodes[slices.IndexFunc(r.cluster.Nodes, func(n *devcluster.Node) bool { return n.ID == id })]
	node.Kill()
	outage()
	check(r, node.Start(r.Context()))
	check(r, r.cluster.AwaitInSync(r.Context()))
}

func (r *faultRun) partition(topic string, number int32) (p kadm.PartitionDetail) {
	r.eventually("a leader", func(ctx context.Context) error {
		topics, err := r.admin.ListTopics(ctx, topic)
		if p = topics[topic].Partitions[number]; err == nil && (p.Leader < 0 || len(p.Replicas) == 0) {
			err = errors.New("none")
		}
		return err
	})
	return p
}

func (r *faultRun) killLeader() {
	r.crash(r.partition(r.name, r.random.Int32N(partitionCount)).Leader, r.awaitProgress)
}

func (r *faultRun) killCoordinator() {
	var found kadm.FindCoordinatorResponse
	r.eventually("the coordinator", func(ctx context.Context) error {
		found = r.admin.FindGroupCoordinators(ctx, r.name)[r.name]
		return found.Err
	})
	r.crash(found.NodeID, r.awaitProgress)
}

// killDeadLetterTopic takes its only replica away until dead letters pile up.
func (r *faultRun) killDeadLetterTopic() {
	r.crash(r.partition("dlq."+r.name, 0).Leader, func() {
		r.await("stuck dead letters", func(d *queueadmin.Queue) bool {
			return d.DeadPending > 0 && slices.ContainsFunc(d.Partitions, func(p queueadmin.Partition) bool { return p.DeadLetterError != "" })
		})
	})
}

// reassign takes a partition away from its leader, and then gives that replica back.
func (r *faultRun) reassign() {
	p := r.partition(r.name, r.random.Int32N(partitionCount))
	for _, replicas := range [][]int32{slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == p.Leader }), p.Replicas} {
		r.eventually("the reassignment to begin", func(ctx context.Context) error {
			results, err := r.admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{r.name: {p.Partition: replicas}})
			return errors.Join(err, results.Error())
		})
		r.eventually("the reassignment to end", func(context.Context) error {
			if now := r.partition(r.name, p.Partition); len(now.Replicas) != len(replicas) || len(now.ISR) != len(replicas) {
				return fmt.Errorf("replicas %v, in sync %v", now.Replicas, now.ISR)
			}
			return nil
		})
		r.awaitProgress()
	}
}

func (r *faultRun) verify(produced int) {
	dead := map[int]int{}
	for value := range strings.FieldsSeq(r.run("consume dlq.NAME --until end")) {
		job, _ := strconv.Atoi(value)
		dead[job]++
	}
	done, confirmed, repeated := r.entries("done"), r.entries("confirmed"), 0
	for job := range produced {
		if done[job]+dead[job] == 0 || confirmed[job] > 1 || confirmed[job] > 0 && dead[job] > 0 {
			r.Errorf("job %d: done %d times, confirmed %d times, %d dead letters", job, done[job], confirmed[job], dead[job])
		}
		repeated += max(done[job]-1, 0)
	}
	r.Logf("%d jobs: %d confirmed by Kafka workers, %d dead, %d repeated before a confirmation", produced, len(confirmed), len(dead), repeated)
}
