package nativetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/extension"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

// patientQueues has timeouts that outlast a test, so that none of them can move a job.
func patientQueues(nodes int) servertest.Options {
	options := quickGroups()
	options.Nodes = nodes
	for _, name := range []string{"session.timeout.ms", "max.session.timeout.ms", "record.lock.duration.ms", "max.record.lock.duration.ms"} {
		options.Settings["group.share."+name] = "300000"
	}
	return options
}

func TestWorkIsSharedOnOneBroker(t *testing.T) {
	t.Parallel()
	run(t, patientQueues(1), workersShareOnePartition, crashedWorkerHoldsUpNoJob, partitionsTakeTurns, kafkaAndNativeWorkersShareOnePartition,
		acceptsSurviveRejectedRequests, workerGetsOnlyItsPartOfABatch, waitingFetchesOfFrontendsShareJobs, workEndsQuietlyBeforeItBegins,
		workerHasOneConnectionToItsBroker, workerRunsOnlyTheCommittedJobsOfCompressedBatches)
}

func TestWorkIsSharedOnThreeBrokers(t *testing.T) {
	t.Parallel()
	run(t, patientQueues(3), workersShareOnePartition, crashedWorkerHoldsUpNoJob, partitionsTakeTurns, acceptsSurviveRejectedRequests,
		workerLocksOnlyWhatItCanBegin, workerOfOldBrokersLocksOnlyWhatItCanBegin, silentBrokerHoldsUpNoOther, waitingFetchesOfFrontendsShareJobs)
}

// startWorker starts a worker that runs one job at a time, reports it to begun, and holds it until the test ends.
func (f *fixture) startWorker(begun chan<- client.Job) {
	ctx, stop := context.WithCancel(f.ctx)
	working := inBackground(func() error {
		return f.Work(ctx, client.WorkerConfig{Group: f.name, Topics: []string{f.name}}, func(job context.Context, j client.Job) error {
			begun <- j
			select {
			case <-ctx.Done():
			case <-job.Done():
			}
			return nil
		})
	})
	f.Cleanup(func() {
		stop()
		f.Close()
		<-working
	})
}

// startIdleWorker returns when a new worker has asked for jobs.
func (f *fixture) startIdleWorker(begun chan<- client.Job) *fixture {
	worker := f.another(client.Config{})
	worker.startWorker(begun)
	f.await("a request for jobs", func() bool { return worker.requests[wire.KindExchange].Load() > 0 })
	return worker
}

func (f *fixture) nextJob(begun <-chan client.Job) (job client.Job) {
	f.Helper()
	select {
	case job = <-begun:
	case <-f.ctx.Done():
		f.Fatal("no job has begun")
	}
	return job
}

func (f *fixture) wantFirstAttempts(begun <-chan client.Job, count int) {
	f.Helper()
	for range count {
		if job := f.nextJob(begun); job.Attempt != 1 {
			f.Errorf("the job at offset %d of partition %d began as attempt %d", job.Offset, job.Partition, job.Attempt)
		}
	}
}

func workersShareOnePartition(f *fixture) {
	f.create(4)
	begun := make(chan client.Job, 8)
	for range 4 {
		f.startIdleWorker(begun)
	}
	f.store(2, 0, 4)
	f.wantFirstAttempts(begun, 4)
}

// The jobs of a crashed worker, and those of any partition, must not wait for its session to time out.
func crashedWorkerHoldsUpNoJob(f *fixture) {
	f.create(4)
	begun := make(chan client.Job, 8)
	crashed := f.startIdleWorker(begun)
	f.store(0, 0, 1)
	f.nextJob(begun)
	f.startIdleWorker(begun)
	f.startIdleWorker(begun)
	crashed.setDialRule(func(context.Context, string) (string, error) { return "", errors.New("crashed") })
	crashed.cutAll()
	f.store(0, 1, 2)
	if attempts := f.nextJob(begun).Attempt + f.nextJob(begun).Attempt; attempts != 3 {
		f.Errorf("the repeated and the new job have %d attempts together", attempts)
	}
}

// Backlogs must take turns, also if most partitions and some brokers have none.
func partitionsTakeTurns(f *fixture) {
	const backlog = 300
	f.create(12)
	busy := []int32{0, 1, 2, 3}
	for _, p := range busy {
		f.store(p, 0, backlog)
	}
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	seen, counts, counted := map[int32]bool{}, make([]int, len(busy)), 0
	f.check(f.Work(ctx, client.WorkerConfig{Group: f.name, Topics: []string{f.name}}, func(_ context.Context, job client.Job) error {
		if seen[job.Partition] = true; len(seen) == len(busy) { // all are loaded
			counts[job.Partition]++
			counted++
		}
		if counted == 60 || job.Offset == backlog-1 {
			stop()
		}
		return nil
	}))
	// A broker divides its turns among its partitions.
	if counted == 60 && slices.Min(counts) < 9 {
		f.Errorf("the jobs by partition are %v", counts)
	}
}

func kafkaAndNativeWorkersShareOnePartition(f *fixture) {
	f.create(4)
	begun := make(chan client.Job, 8)
	f.startIdleWorker(begun)
	f.store(0, 0, 4)
	f.nextJob(begun)
	for range 3 { // each joins as the last member, whose even share has no jobs
		consumer, err := kgo.NewClient(kgo.SeedBrokers(f.cluster.KafkaAddrs()...), kgo.ShareGroup(f.name), kgo.ConsumeTopics(f.name),
			kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict(), kgo.MaxConcurrentFetches(0))
		f.check(err)
		defer consumer.Close()
		for consumer.PollRecords(f.ctx, 1).NumRecords() == 0 {
			f.check(f.ctx.Err())
		}
	}
}

func workerLocksOnlyWhatItCanBegin(f *fixture) {
	f.create(3)
	for p := range int32(3) {
		f.store(p, 0, 1)
	}
	begun := make(chan client.Job, 8)
	f.startWorker(begun)
	f.wantFirstAttempts(begun, 1)
	f.startIdleWorker(begun)
	f.startIdleWorker(begun)
	f.wantFirstAttempts(begun, 2)
}

func workerOfOldBrokersLocksOnlyWhatItCanBegin(f *fixture) {
	f.rejectRequests(wire.KindExchange, wire.CodeUnsupported)
	workerLocksOnlyWhatItCanBegin(f)
}

// A broker that falls silent while it locks a job must not keep the worker from other brokers' jobs. When it recovers,
// its job must go to another worker.
func silentBrokerHoldsUpNoOther(f *fixture) {
	f.create(3)
	leaders, _ := f.leaders()
	silent, resume := make(chan struct{}), make(chan struct{})
	fallSilent := sync.OnceFunc(func() { close(silent) })
	worker := f.another(client.Config{BrokerTimeout: 10 * testTimeout})
	worker.setRule(func(p *frame) bool {
		if !p.request && p.link.address == leaders[0] && wire.HasDeliveries(p.Header, p.bytes[wire.HeaderBytes:]) {
			fallSilent()
			select {
			case <-resume:
			case <-f.ctx.Done():
			}
		}
		return true
	})
	begun := make(chan client.Job, 8)
	worker.startWorker(begun)
	f.store(0, 0, 1)
	<-silent
	f.store(1, 0, 1)
	f.wantFirstAttempts(begun, 1)
	close(resume)
	f.startIdleWorker(begun)
	f.wantFirstAttempts(begun, 1)
}

// Each job must run once and be confirmed, although requests that carry results or ask for confirmations are turned away.
func acceptsSurviveRejectedRequests(f *fixture) {
	const backlog = 200
	f.create(3)
	for p := range int32(3) {
		f.store(p, 0, backlog)
	}
	var carrying, confirming, ran atomic.Int64
	f.setRule(func(p *frame) bool {
		var request wire.Exchange
		if !p.request || p.Kind != wire.KindExchange {
			return true
		}
		f.check(new(wire.Codec).Decode(p.bytes[wire.HeaderBytes:], &request))
		rejected := len(request.Accepts) > 0 && carrying.Add(1)%8 == 1 || request.Mode == wire.ModeConfirm && confirming.Add(1) == 1
		if rejected {
			p.reject(wire.CodeUnavailable)
		}
		return !rejected
	})
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	config := client.WorkerConfig{Group: f.name, Topics: []string{f.name}, Concurrency: 8, OnError: func(err error) { f.Error(err) }}
	f.check(f.Work(ctx, config, func(context.Context, client.Job) error {
		if ran.Add(1) == 3*backlog {
			stop()
		}
		return nil
	}))
	if ran.Load() != 3*backlog || carrying.Load() == 0 {
		f.Errorf("%d jobs ran, and %d requests carried results", ran.Load(), carrying.Load())
	}
	f.store(0, 1000, 1001)
	if got := f.workOff(1); !slices.Equal(got, []int{1000}) {
		f.Errorf("the next worker ran %v", got)
	}
}

func workerGetsOnlyItsPartOfABatch(f *fixture) {
	const backlog = 500
	f.create(1)
	f.store(0, 0, backlog)
	var received atomic.Int64
	f.setRule(func(p *frame) bool {
		if !p.request && p.Kind == wire.KindExchange {
			received.Add(int64(p.Length))
		}
		return true
	})
	if got := f.workOff(backlog); !slices.Equal(got, span(0, backlog)) || received.Load() > backlog*1000 {
		f.Errorf("%d jobs took %d bytes", len(got), received.Load())
	}
}

// Each fetch that waits in a frontend must get a job, wherever the job and the fetch are.
func waitingFetchesOfFrontendsShareJobs(f *fixture) {
	const fetches = 12
	f.create(3)
	fetch := func(n int, request extension.JobRequest, use func(extension.Job) error) error {
		request.Group, request.Topic, request.JobsMax = f.name, f.name, 1
		return f.cluster.Server(n%len(f.cluster.NativeAddrs())+1).Log().FetchJobs(f.ctx, request, use)
	}
	begun := make(chan client.Job, fetches)
	note := func(job extension.Job) error {
		begun <- client.Job{Attempt: job.DeliveryCount}
		return job.Err
	}
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for n := range fetches {
		f.await("an empty queue", func() bool { return fetch(n, extension.JobRequest{}, note) == nil })
		waiting.Go(func() {
			if err := fetch(n, extension.JobRequest{Wait: testTimeout}, note); err != nil {
				f.Error(err)
			}
		})
	}
	for p := range int32(3) {
		f.store(p, 0, fetches/3)
		f.wantFirstAttempts(begun, fetches/3)
	}
}

func workEndsQuietlyBeforeItBegins(f *fixture) {
	ctx, stop := context.WithCancel(f.ctx)
	stop()
	f.check(f.Work(ctx, client.WorkerConfig{Group: f.name, Topics: []string{f.name}}, func(context.Context, client.Job) error { return nil }))
}

func workerHasOneConnectionToItsBroker(f *fixture) {
	f.create(1)
	var links sync.Map
	f.setRule(func(p *frame) bool {
		if p.Kind == wire.KindFindCoordinator || p.Kind == wire.KindQueueHeartbeat || p.Kind == wire.KindExchange {
			links.Store(p.link, true)
		}
		return true
	})
	f.store(0, 0, 1)
	f.workOff(1)
	count := 0
	for range links.Range {
		count++
	}
	if count != 1 {
		f.Errorf("the worker used %d connections", count)
	}
}

// The worker gets excerpts, because each batch has many jobs and is still large after its compression.
func workerRunsOnlyTheCommittedJobsOfCompressedBatches(f *fixture) {
	const batch = 40
	f.create(1)
	var want []int
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		producer, err := kgo.NewClient(kgo.SeedBrokers(f.cluster.KafkaAddrs()...), kgo.TransactionalID(f.name+strconv.Itoa(i)), kgo.DefaultProduceTopic(f.name),
			kgo.ProducerBatchCompression(codec), kgo.ManualFlushing())
		f.check(err)
		defer producer.Close()
		for j, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			numbers := span((2*i+j)*batch, (2*i+j+1)*batch)
			f.check(producer.BeginTransaction())
			for _, n := range numbers {
				key := make([]byte, 200)
				_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(key[:100])
				producer.Produce(f.ctx, &kgo.Record{Key: key, Value: []byte(strconv.Itoa(n))}, nil)
			}
			f.check(producer.Flush(f.ctx))
			f.check(producer.EndTransaction(f.ctx, end))
			if end == kgo.TryCommit {
				want = append(want, numbers...)
			}
		}
	}
	if got := f.workOff(len(want)); !slices.Equal(got, want) {
		f.Errorf("ran jobs %v, want %v", got, want)
	}
}
