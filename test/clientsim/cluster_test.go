package clientsim

// The brokers are real from the native frontend down to the engine, with replication and coordinators, on disks in
// memory. Only the control plane is replaced: commands are applied to the metadata at once, without a quorum, and the
// faults decide when a broker is fenced.

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
	"ringlog/frontend/native"
	"ringlog/meta"
)

const (
	nodesMax      = 3
	frameBytesMax = 4 << 20
)

var errNodeDown = errors.New("the broker is down")

func addressOf(node int) string { return fmt.Sprintf("broker-%d:9192", node+1) }

// gate blocks its callers while it is shut. The zero value is open.
type gate struct{ opened atomic.Pointer[chan struct{}] }

func (g *gate) shut() { g.opened.CompareAndSwap(nil, new(make(chan struct{}))) }

func (g *gate) open() {
	if opened := g.opened.Swap(nil); opened != nil {
		close(*opened)
	}
}

func (g *gate) wait(ctx context.Context) error {
	if opened := g.opened.Load(); opened != nil {
		select {
		case <-*opened:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// cluster is one or three brokers. Only the goroutine of the faults starts and stops them.
type cluster struct {
	world        *world
	size         int
	idExpiration time.Duration // of idle transactional ids
	disks        [nodesMax]*crash.Disk
	nodes        [nodesMax]atomic.Pointer[node] // nil while down
	tamperings   tamperings
	lowerLimit   atomic.Int64 // the max.message.bytes that bulkTopic gets with the first larger request, or 0
	delaysLeaves bool
	lookupTrap   atomic.Pointer[lookupTrap]
	requests     gate // holds back the requests of all clients

	mu        sync.Mutex
	image     *meta.Image
	followers map[*node]struct{}
}

// node is one run of a broker.
type node struct {
	*broker.Broker
	cluster   *cluster
	engine    *engine.Engine
	protocol  *native.Protocol
	frames    *buffer.Pool
	pools     []*buffer.Pool
	ctx       context.Context // ends when it stops
	cancel    context.CancelFunc
	updates   chan func()
	metadata  gate
	leaseLost atomic.Bool
	leases    atomic.Uint64

	mu      sync.Mutex
	running sync.WaitGroup
}

// format starts an empty cluster.
func (c *cluster) format(id string, skippedProducerIDs uint32) {
	c.image, c.followers = meta.NewImage(), map[*node]struct{}{}
	c.commit(meta.FormatCluster{ClusterID: id})
	c.commit(meta.RaiseLevel{Level: meta.LevelMax})
	c.commit(meta.SkipProducerIDs{Count: skippedProducerIDs}) // as a server does
	for i := range c.size {
		c.disks[i] = crash.New(crash.Options{Blocking: true, InOrder: true})
		if c.size > 1 {
			c.commit(meta.JoinCluster{ID: int32(i + 1), PeerAddress: fmt.Sprint("peer:", i+1), Voters: nodesMax})
		}
	}
	for i := range c.size {
		c.start(i)
	}
}

func (c *cluster) start(index int) {
	w, id := c.world, int32(index+1)
	n := &node{cluster: c, updates: make(chan func(), 1024), frames: buffer.NewPool("frames", 32<<20)}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.pools = []*buffer.Pool{n.frames, buffer.NewPool("tail", 8<<20), buffer.NewPool("cold", 8<<20)}
	logger := w.logger(fmt.Sprint("broker ", id))
	var err error
	n.engine, err = engine.New(engine.Options{
		OpenDisk: func() (disk.Disk, error) { return c.disks[index], nil },
		Tail:     n.pools[1], Cold: n.pools[2], JournalBytes: engine.JournalBytesMin, Logger: logger,
	})
	w.must(err)
	n.Broker = broker.New(c.brokerOptions(n, id, logger))
	recovered, err := n.Recover(n.ctx, c.current())
	w.must(err)
	register := meta.StartBroker{
		ID: id, Host: "broker", Port: id, Native: addressOf(index), Rack: new(fmt.Sprint("rack-", id)),
		LogsEpochMax: recovered.EpochMax, Unmade: recovered.Unmade,
	}
	if c.size > 1 {
		register.MinISR = 2
		if known, ok := c.current().Broker(id); ok {
			register.PreviousEpoch = known.Epoch
		}
	}
	c.commit(register)
	c.mu.Lock()
	image := c.image
	c.followers[n] = struct{}{}
	c.mu.Unlock()
	w.must(n.Start(n.ctx, image))
	n.protocol = native.New(native.Options{
		Broker: n.Broker, Memory: admission.New(16 << 20), FrameBytesMax: frameBytesMax, Logger: logger,
		Security: n.securityListener(logger),
	})
	n.spawn(n.followMetadata)
	c.nodes[index].Store(n)
}

func (c *cluster) brokerOptions(n *node, id int32, logger *slog.Logger) broker.Options {
	replicas, inSync := fmt.Sprint(c.size), fmt.Sprint(c.size/2+1)
	defaults, err := meta.NewDefaults(map[string]string{
		"offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": replicas, "min.insync.replicas": inSync,
		"transaction.state.log.num.partitions": "1", "transaction.state.log.replication.factor": replicas,
		"transactional.id.expiration.ms": fmt.Sprint(c.idExpiration.Milliseconds()),
	})
	c.world.must(err)
	options := broker.Options{
		NodeID: id, Engine: n.engine, Controller: c, Defaults: defaults, ReplicationFactor: int16(c.size), LagInterval: -1, Logger: logger,
		NewReplica: func(string) engine.Replica {
			return replica.New(replica.Options{ExpirationMillis: n.ProducerExpirationMillis, Recovered: n.RecoveredProducer})
		},
	}
	if c.size > 1 {
		options.Cluster = &broker.Cluster{Dial: n.dialPeer, Call: n.callPeer, LeaseGeneration: n.leases.Load, LeaseValid: func() bool { return !n.leaseLost.Load() }}
	}
	return options
}

// spawn runs a task that stop waits for. It reports false if the node is stopping.
func (n *node) spawn(task func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ctx.Err() != nil {
		return false
	}
	n.running.Go(task)
	return true
}

func (n *node) followMetadata() {
	for {
		select {
		case apply := <-n.updates:
			if n.metadata.wait(n.ctx) == nil {
				apply()
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// stop breaks the node's connections without warning. Its disk keeps everything.
func (c *cluster) stop(index int) {
	n := c.nodes[index].Swap(nil)
	if n == nil {
		return
	}
	c.mu.Lock()
	delete(c.followers, n)
	c.mu.Unlock()
	n.mu.Lock()
	n.cancel()
	n.mu.Unlock()
	n.running.Wait()
	n.Close()
	c.world.must(n.engine.Close(context.Background()))
	c.disks[index] = c.disks[index].Kill(0)
	c.world.pools = append(c.world.pools, n.pools...)
}

func (c *cluster) stopAll() {
	for i := range c.size {
		c.stop(i)
	}
}

func (n *node) dialPeer(_ context.Context, id int32) (net.Conn, error) {
	other := n.cluster.nodes[id-1].Load()
	if other == nil {
		return nil, errNodeDown
	}
	near, far := net.Pipe()
	go func() {
		defer context.AfterFunc(other.ctx, func() { _ = far.Close() })()
		other.ServeReplication(n.NodeID(), far)
	}()
	return near, nil
}

func (n *node) callPeer(ctx context.Context, id int32, method string, body []byte) ([]byte, error) {
	other := n.cluster.nodes[id-1].Load()
	if other == nil {
		return nil, errNodeDown
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(other.ctx, cancel)()
	var response []byte
	done := make(chan error, 1)
	started := other.spawn(func() {
		var err error
		response, err = other.ServePeerCall(ctx, n.NodeID(), method, body)
		done <- err
	})
	if !started {
		return nil, errNodeDown
	}
	err := <-done
	return response, err
}

// Propose implements broker.Controller.
func (c *cluster) Propose(_ context.Context, command meta.Command) (meta.Result, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	image, delta, result, err := meta.Apply(c.image, c.image.Index+1, command)
	brokers := image.Brokers()
	if live := slices.IndexFunc(brokers, func(b *meta.Broker) bool { return !b.Fenced }); live >= 0 {
		image = image.WithController(brokers[live].ID)
	}
	c.image = image
	for n := range c.followers {
		n.updates <- func() { n.Apply(delta, image) }
	}
	return result, err
}

func (c *cluster) commit(command meta.Command) {
	_, err := c.Propose(context.Background(), command)
	c.world.must(err)
}

func (c *cluster) current() *meta.Image {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.image
}

func (c *cluster) epochOf(index int) int64 {
	b, _ := c.current().Broker(int32(index + 1))
	return b.Epoch
}

// any returns a running broker. REQUIRES: there is one.
func (c *cluster) any() *node {
	for i := range c.size {
		if n := c.nodes[i].Load(); n != nil {
			return n
		}
	}
	panic("no broker runs")
}

func (c *cluster) createTopic(name string, partitions int) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	created, err := c.any().CreateTopics(ctx, []broker.TopicSpec{{Name: name, Partitions: int32(partitions), ReplicationFactor: -1}}, false)
	c.world.must(err)
	c.world.must(created[0].Err)
}

// leaderOf waits until the leader in the newest metadata knows the topic. REQUIRES: all brokers run.
func (c *cluster) leaderOf(name string, partition int32) (*node, *broker.Topic) {
	image := c.current()
	listed, _ := image.Topic(name)
	leader := c.nodes[listed.Partitions[partition].Leader-1].Load()
	c.world.must(leader.AwaitIndex(context.Background(), image.Index))
	topic, err := leader.Topic([]byte(name))
	c.world.must(err)
	return leader, topic
}
