// Package drill runs a recorded workload on a local cluster of its own while
// faults are applied, and then checks what survived. `ringlog drill`, the
// cluster fault tests and tools/chaos share it.
//
// This package is implementation, and can change in any release.
package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
	"ringlog/admin/drill/peerproxy"
)

// The workload's topic and its replication factor.
const (
	Topic    = "drill"
	Replicas = 3
)

// Acks is the producers' acknowledgement level. Only AcksAll is idempotent.
type Acks string

// The acknowledgement levels.
const (
	AcksAll    Acks = "all"
	AcksLeader Acks = "leader"
	AcksNone   Acks = "none"
)

// Options configure a run.
type Options struct {
	Cluster      devcluster.Options // BasePort 0 picks a free range
	Partitions   int32
	Acks         Acks          // empty is AcksAll
	Compact      bool          // compact the topic continuously
	Transactions bool          // add a transactional producer
	Interval     time.Duration // between a producer's sends to a partition; 0 is 20 ms
	Proxy        bool          // route peer traffic through proxies, which Isolate needs
	Log          func(event string)
}

// Run is a cluster under load.
type Run struct {
	*devcluster.Cluster
	Admin *kadm.Client

	options         Options
	began           time.Time
	history         *history.History
	client          *kgo.Client
	network         peerproxy.Network
	producers       []string
	failed, commits atomic.Int64
	transactions    atomic.Int64
	logging         sync.Mutex

	ctx, load           context.Context // load ends first, so that clients can drain
	abort               context.CancelCauseFunc
	stopLoad            context.CancelFunc
	writers, background sync.WaitGroup
}

// Execute starts a cluster and its load, calls faults, and verifies the result.
// faults must leave every node running. A node that exits by itself fails the run.
func Execute(ctx context.Context, options Options, faults func(context.Context, *Run) error) (Report, error) {
	options.Acks, options.Interval = cmp.Or(options.Acks, AcksAll), cmp.Or(options.Interval, sendInterval)
	r := &Run{options: options, began: time.Now(), history: history.New(classicGroup, consumerGroup, nativeGroup)}
	if options.Cluster.BasePort == 0 {
		base, reservation, err := devcluster.ReservePorts()
		if err != nil {
			return Report{}, err
		}
		defer reservation.Close()
		r.options.Cluster.BasePort = base
	}
	r.ctx, r.abort = context.WithCancelCause(ctx)
	r.load, r.stopLoad = context.WithCancel(r.ctx)
	defer r.close()
	for _, step := range []func() error{r.startCluster, r.createTopic, func() error { return r.AwaitInSync(r.ctx) }, r.startLoad, func() error { return faults(r.ctx, r) }, r.Settle} {
		if err := step(); err != nil {
			return Report{}, cmp.Or(context.Cause(r.ctx), err)
		}
	}
	return r.verify(ctx)
}

func (r *Run) close() {
	r.abort(nil)
	if r.Cluster != nil {
		r.Kill()
	}
	r.network.Wait()
	r.background.Wait()
	r.writers.Wait()
}

func (r *Run) onClose(f func()) {
	r.background.Go(func() {
		<-r.ctx.Done()
		f()
	})
}

// Log reports progress.
func (r *Run) Log(event string) {
	r.logging.Lock()
	defer r.logging.Unlock()
	r.options.Log(fmt.Sprintf("%5.1fs  %s", time.Since(r.began).Seconds(), event))
}

func (r *Run) startCluster() (err error) {
	o := r.options.Cluster
	o.Settings = append([]string{"offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0", "log.cleaner.backoff.ms=1000",
		"group.consumer.min.heartbeat.interval.ms=500", "group.consumer.heartbeat.interval.ms=500",
		"group.consumer.min.session.timeout.ms=10000", "group.consumer.session.timeout.ms=10000"}, o.Settings...)
	o.OnExit = func(_ *devcluster.Node, err error) { r.abort(err) }
	if r.options.Proxy {
		o.Place = func(node *devcluster.Node) {
			if err := r.network.Add(r.ctx, node, o.ProxyAddress(node)); err != nil {
				r.abort(err)
			}
		}
	}
	if r.Cluster, err = devcluster.New(o); err != nil {
		return err
	}
	r.Log(fmt.Sprintf("starting %d brokers in %s", o.Nodes, o.Dir))
	if err := r.Start(r.ctx); err != nil {
		return err
	}
	if r.client, err = r.newClient(r.ctx); err != nil {
		return err
	}
	r.onClose(r.client.Close)
	r.Admin = kadm.NewClient(r.client)
	return nil
}

func (r *Run) createTopic() error {
	configs := map[string]*string{}
	if r.options.Compact {
		configs = map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new("3000"), "min.cleanable.dirty.ratio": new("0.05")}
	}
	return devcluster.Await(r.ctx, "the topic", func(ctx context.Context) error {
		if _, err := r.Admin.CreateTopic(ctx, r.options.Partitions, Replicas, configs, Topic); !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		return nil
	})
}

func (r *Run) startLoad() error {
	r.Log(fmt.Sprintf("producing to %d partitions with %d replicas, acks=%s", r.options.Partitions, Replicas, r.options.Acks))
	err := errors.Join(r.startNative(), r.startKafkaProducer("kafka", kgo.NoCompression()), r.startKafkaProducer("kafka-snappy", kgo.SnappyCompression()))
	for range 2 {
		err = errors.Join(err, r.startMember(classicGroup), r.startMember(consumerGroup, kgo.ServerSideBalancer()))
	}
	if err != nil {
		return err
	}
	if r.options.Acks == AcksAll {
		r.writers.Go(r.probeEnds)
	}
	if r.options.Transactions {
		r.writers.Go(r.produceTransactions)
	}
	for i := range 3 { // consecutive names hash to different coordinators
		r.writers.Go(func() { r.probeCommits(fmt.Sprint("drill-commits-", i)) })
	}
	defer r.history.TakeLongestGap() // startup is not an outage
	if err := r.awaitCommit(); err != nil {
		return err
	}
	return r.Settle()
}

func (r *Run) awaitCommit() error {
	return devcluster.Await(r.ctx, "a group coordinator", func(context.Context) error {
		if r.commits.Load() == 0 {
			return errors.New("no offset commit succeeded")
		}
		return nil
	})
}

// AwaitWrites waits until every producer has a new record acknowledged on every partition.
func (r *Run) AwaitWrites() error {
	next := r.history.Next()
	return devcluster.Await(r.ctx, "writes", func(context.Context) error {
		for _, producer := range r.producers {
			for partition := range r.options.Partitions {
				if !r.history.Reached(history.Stream{Producer: producer, Partition: partition}, next) {
					return fmt.Errorf("partition %d acknowledges nothing from producer %s", partition, producer)
				}
			}
		}
		return nil
	})
}

// Settle waits until all replicas are in sync and all partitions accept writes.
func (r *Run) Settle() error {
	if err := r.AwaitInSync(r.ctx); err != nil {
		return err
	}
	return r.AwaitWrites()
}

// Role selects a node: by its part in one partition, or as the controller.
type Role string

// The roles.
const (
	Leader     Role = "leader"
	Follower   Role = "follower"
	Controller Role = "controller"
)

// Find returns a node that has the role now.
func (r *Run) Find(role Role, partition int32) (node *devcluster.Node, err error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: new(Topic)}}
	err = devcluster.Await(r.ctx, "a "+string(role), func(ctx context.Context) error {
		metadata, err := request.RequestWith(ctx, r.client)
		if err != nil {
			return err
		}
		for _, p := range metadata.Topics[0].Partitions {
			ids := map[Role]int32{Leader: p.Leader, Controller: metadata.ControllerID}
			for _, id := range p.Replicas {
				if id != p.Leader {
					ids[Follower] = id
				}
			}
			if p.Partition == partition && ids[role] > 0 {
				node = r.Nodes[ids[role]-1]
				return nil
			}
		}
		return errors.New("the metadata names none")
	})
	return node, err
}
