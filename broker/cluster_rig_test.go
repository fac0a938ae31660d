package broker_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
	"ringlog/meta"
	"ringlog/record"
)

// clusterRig is three brokers with real engines on simulated disks. It runs in a synctest bubble, so time passes only
// while every goroutine is blocked, and a test can tell that a request is waiting. Broker 1 leads the topic "orders".
type clusterRig struct {
	foreignDeletions map[meta.LogID]bool // for the next startOn
	// adjust, if set, changes the options of each broker that starts.
	adjust func(*broker.Options)
	*testing.T
	nodes [4]*rigNode // by broker id

	mu    sync.Mutex
	image *meta.Image

	opening atomic.Pointer[func(n *rigNode, label string)] // if set, called before a log is opened
	// elections holds back proposals of ElectLeaders until they time out.
	elections    valve
	queueStarts  valve
	copySources  valve
	lastElection atomic.Pointer[meta.Command] // proposed, but perhaps not committed
	// recordingGaps, if set, handles the next proposal of RecordGaps.
	recordingGaps atomic.Pointer[func(meta.Command) (meta.Result, error)]
	// nextOfflineReport, if set, holds back the next proposal of ReportOfflineLogs.
	nextOfflineReport atomic.Pointer[valve]
	// responding, if set, replaces the responses to peer calls.
	responding atomic.Pointer[func(method string, response []byte) ([]byte, error)]
	// dropsMarkers acknowledges markers from other brokers without writing them.
	dropsMarkers atomic.Bool
	// lastMarkers is the body of the last such request.
	lastMarkers atomic.Pointer[string]
}

type rigNode struct {
	*broker.Broker
	rig          *clusterRig
	store        *engine.Engine
	updates      chan func()
	leaseLost    atomic.Bool
	leaseResumed atomic.Uint64
	expiryPaused atomic.Bool
	observed     atomic.Int64 // calls that it has received for observations of lag
	// These hold back its replication frames, the peer calls that it receives, and its metadata.
	frames, calls, metadata valve
}

// valve blocks its callers while it is shut. The zero value is open.
type valve struct{ opened atomic.Pointer[chan struct{}] }

func (v *valve) shut() { v.opened.CompareAndSwap(nil, new(make(chan struct{}))) }

func (v *valve) open() {
	if opened := v.opened.Swap(nil); opened != nil {
		close(*opened)
	}
}

func (v *valve) wait(ctx context.Context) error {
	if opened := v.opened.Load(); opened != nil {
		select {
		case <-*opened:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// valvedConn delivers nothing while the frames of either end are held back.
type valvedConn struct {
	net.Conn
	a, b *rigNode
}

func (c valvedConn) Write(data []byte) (int, error) {
	_, _ = c.a.frames.wait(context.Background()), c.b.frames.wait(context.Background())
	return c.Conn.Write(data)
}

func withCluster(t *testing.T, test func(c *clusterRig)) { withConfiguredCluster(t, nil, test) }

// withConfiguredCluster adds the configurations of each broker id.
func withConfiguredCluster(t *testing.T, configs map[int32]map[string]string, test func(c *clusterRig)) {
	synctest.Test(t, func(t *testing.T) {
		c := formCluster(t)
		c.startAll(configs)
		test(c)
	})
}

// startAll starts the brokers and creates "orders".
func (c *clusterRig) startAll(configs map[int32]map[string]string) {
	for id := int32(1); id <= 3; id++ {
		c.start(id, configs[id])
	}
	c.Cleanup(c.heal)
	c.createTopic(c.nodes[1], "orders", 1, 2, 3)
}

// formCluster registers three brokers and starts none.
func formCluster(t *testing.T) *clusterRig {
	c := &clusterRig{T: t, image: meta.NewImage()}
	c.commit(meta.FormatCluster{ClusterID: "abcdefghijklmnopqrstuw"})
	c.commit(meta.RaiseLevel{Level: meta.LevelFloor})
	c.registerBrokers()
	return c
}

func (c *clusterRig) registerBrokers() {
	for id := int32(1); id <= 3; id++ {
		c.commit(meta.JoinCluster{ID: id, PeerAddress: fmt.Sprint("peer:", id), Voters: 3})
		start := meta.StartBroker{ID: id, Host: "host", Port: id, MinISR: 2, Rack: new(fmt.Sprint("rack-", id))}
		if b, known := c.image.Broker(id); known {
			start.PreviousEpoch = b.Epoch
		}
		c.commit(start)
	}
}

// simulatedEngine starts an engine whose memory is freed when the test ends.
func simulatedEngine(t *testing.T) *engine.Engine { return simulatedEngineIn(t, "") }

// simulatedEngineIn gives salvage a real directory. The logs stay in memory.
func simulatedEngineIn(t *testing.T, directory string) *engine.Engine {
	tail, cold := buffer.NewPool("tail", 4<<20), buffer.NewPool("cold", 4<<20)
	var opened *crash.Disk
	open := func() (disk.Disk, error) {
		if opened == nil {
			opened = crash.New(crash.Options{Blocking: true, InOrder: true})
		} else {
			opened = opened.Crash(0) // a reopened disk has what was durable
		}
		return opened, nil
	}
	began := time.Now().Add(-time.Second)
	store, err := engine.New(engine.Options{
		OpenDisk: open,
		Tail:     tail, Cold: cold, JournalBytes: engine.JournalBytesMin, Directory: directory,
		// The default clock counts from the real start of the process, so it is negative in simulated time.
		Monotonic: func() time.Duration { return time.Since(began) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = tail.Close(), cold.Close() })
	return store
}

func (c *clusterRig) start(id int32, extra map[string]string) {
	configs := map[string]string{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "replica.lag.time.max.ms": "60000",
	}
	maps.Copy(configs, extra)
	defaults, err := meta.NewDefaults(configs)
	c.check(err)
	directory := ""
	if _, salvages := extra["ringlog.salvage.max.bytes"]; salvages {
		directory = c.TempDir()
	}
	store := simulatedEngineIn(c.T, directory)
	c.Cleanup(func() { c.check(store.Close(context.Background())) })
	c.startOn(id, store, defaults, nil)
}

// startOn starts a broker. forked, if set, is the metadata of another history that it finds on its disk.
func (c *clusterRig) startOn(id int32, store *engine.Engine, defaults *meta.Defaults, forked *meta.Image) {
	var doubted []meta.LogID
	if forked != nil {
		doubted = slices.Collect(maps.Keys(forked.ListedLogs()))
	}
	n := &rigNode{rig: c, store: store, updates: make(chan func(), 1000)}
	options := broker.Options{
		NodeID: id, Engine: store, Controller: c, Defaults: defaults, LagInterval: -1, StoredMetadata: forked,
		Clock: func() (int64, bool) { return time.Now().UnixMilli(), !n.expiryPaused.Load() },
		NewReplica: func(label string) engine.Replica {
			if opening := c.opening.Load(); opening != nil {
				(*opening)(n, label)
			}
			return replica.New(replica.Options{ExpirationMillis: n.ProducerExpirationMillis})
		},
		Cluster: &broker.Cluster{Dial: n.dial, Call: n.call, Doubted: doubted, IsForeignDeletion: func(id meta.LogID) bool { return c.foreignDeletions[id] }, LeaseGeneration: n.leaseResumed.Load, LeaseValid: func() bool { return !n.leaseLost.Load() }},
	}
	if c.adjust != nil {
		c.adjust(&options)
	}
	n.Broker = broker.New(options)
	c.mu.Lock()
	image := c.image
	c.nodes[id] = n // before Start, whose proposals it must see
	c.mu.Unlock()
	c.check(n.Start(c.Context(), image))
	var following sync.WaitGroup
	following.Go(func() {
		for c.Context().Err() == nil {
			select {
			case apply := <-n.updates:
				if n.metadata.wait(c.Context()) == nil {
					apply()
				}
			case <-c.Context().Done():
			}
		}
	})
	c.Cleanup(func() {
		following.Wait()
		n.Close()
	})
}

func (n *rigNode) dial(_ context.Context, id int32) (net.Conn, error) {
	near, far := net.Pipe()
	other := n.rig.nodes[id]
	go other.ServeReplication(n.NodeID(), valvedConn{far, n, other})
	return valvedConn{near, n, other}, nil
}

func (n *rigNode) call(ctx context.Context, id int32, method string, body []byte) ([]byte, error) {
	other := n.rig.nodes[id]
	if err := other.calls.wait(ctx); err != nil {
		return nil, err
	}
	if strings.HasPrefix(method, "lag.observe") {
		other.observed.Add(1)
	}
	if method == "txn.markers" {
		if n.rig.lastMarkers.Store(new(string(body))); n.rig.dropsMarkers.Load() {
			body = []byte("{}")
		}
	}
	response, err := other.ServePeerCall(ctx, n.NodeID(), method, body)
	if responding := n.rig.responding.Load(); responding != nil && err == nil {
		return (*responding)(method, response)
	}
	return response, err
}

// Propose implements broker.Controller.
func (c *clusterRig) Propose(ctx context.Context, command meta.Command) (meta.Result, error) {
	switch command.(type) {
	case meta.RecordCopySources:
		if err := c.copySources.wait(ctx); err != nil {
			return nil, err
		}
	case meta.ChangeQueueStarts:
		if err := c.queueStarts.wait(ctx); err != nil {
			return nil, err
		}
	case meta.ReportOfflineLogs:
		if held := c.nextOfflineReport.Swap(nil); held != nil {
			if err := held.wait(ctx); err != nil {
				return nil, err
			}
		}
	case meta.RecordGaps:
		if handle := c.recordingGaps.Swap(nil); handle != nil {
			return (*handle)(command)
		}
	case meta.ElectLeaders, meta.ElectLeadersAt:
		c.lastElection.Store(&command)
		if err := c.elections.wait(ctx); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	image, delta, result, err := meta.Apply(c.image, c.image.Index+1, command)
	c.image = image
	for _, n := range c.nodes {
		if n != nil {
			n.updates <- func() { n.Apply(delta, image) }
		}
	}
	return result, err
}

func (c *clusterRig) check(err error) {
	c.Helper()
	c.expectError(err, nil)
}

func (c *clusterRig) expectError(got, want error) {
	c.Helper()
	if !errors.Is(got, want) {
		c.Fatalf("error %v, want %v", got, want)
	}
}

// pass lets simulated time pass.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// settle waits until the brokers have done all that they can without a timeout.
func settle() { pass(300 * time.Millisecond) }

func (c *clusterRig) commit(command meta.Command) {
	c.Helper()
	_, err := c.Propose(c.Context(), command)
	c.check(err)
	settle()
}

func (c *clusterRig) createTopic(on *rigNode, name string, replicas ...int32) {
	c.Helper()
	spec := broker.TopicSpec{Name: name, Partitions: -1, ReplicationFactor: -1, Replicas: [][]int32{replicas}}
	created, err := on.CreateTopics(c.Context(), []broker.TopicSpec{spec}, false)
	c.check(err)
	c.check(created[0].Err)
	settle()
}

func (c *clusterRig) elect(topic string, leader int32) {
	c.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: c.nodes[leader].topic(topic).ID, Leader: leader}}})
}

func (c *clusterRig) fence(id int32) {
	b, _ := c.nodes[id].Image().Broker(id)
	c.commit(meta.FenceBroker{ID: id, Epoch: b.Epoch})
}

// depose cuts a broker off and fences it. It does not learn of that.
func (c *clusterRig) depose(n *rigNode) {
	n.frames.shut()
	n.metadata.shut()
	c.fence(n.NodeID())
}

func (c *clusterRig) heal() {
	for _, n := range c.nodes[1:] {
		n.frames.open()
		n.calls.open()
		n.metadata.open()
	}
	settle()
}

func (n *rigNode) topic(name string) *broker.Topic {
	topic, err := n.Topic([]byte(name))
	n.rig.check(err)
	return topic
}

// pending is a produce that was started.
type pending struct {
	*broker.Produce
	done chan struct{}
}

// startProduce sends batches to partition 0 of "orders" with acks=all, unless an option changes that.
func startProduce(b *broker.Broker, batch record.Batch, options ...func(*broker.Produce)) pending {
	p := pending{b.NewProduce(), make(chan struct{})}
	part := p.Add()
	part.Topic, part.Err = b.Topic([]byte("orders"))
	part.Records, p.Acks, p.Done = batch, broker.AcksAll, func(*broker.Produce) { close(p.done) }
	for _, option := range options {
		option(p.Produce)
	}
	p.Start()
	return p
}

func (n *rigNode) send(batch record.Batch, options ...func(*broker.Produce)) pending {
	return startProduce(n.Broker, batch, options...)
}

func acks(acks broker.Acks) func(*broker.Produce) { return func(p *broker.Produce) { p.Acks = acks } }

// waiting reports whether the produce still has no response after the brokers have settled.
func (p pending) waiting() bool {
	settle()
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

func (p pending) result() error {
	select {
	case <-p.done:
		return p.Parts[0].Err
	case <-time.After(10 * time.Second):
		return errors.New("the produce got no response")
	}
}

func oneRecord(options record.BuilderOptions) record.Batch {
	var b record.Builder
	b.Reset(options)
	b.Append(time.Now().UnixMilli(), nil, []byte("value"))
	batch, _ := b.Build()
	return batch
}

func plainRecord() record.Batch { return oneRecord(record.BuilderOptions{}) }

func sequencedRecord(sequence int32) record.Batch {
	return oneRecord(record.BuilderOptions{Idempotent: true, ProducerID: 1 << 40, BaseSequence: sequence})
}

// fetched is the response for one partition, with the base offset of each batch.
type fetched struct {
	broker.FetchPart
	offsets []int64
}

// fetchFrom reads partition 0 of "orders" without waiting for records.
func fetchFrom(b *broker.Broker, offset int64, options ...func(*broker.Fetch)) fetched {
	f, done := b.NewFetch(), make(chan struct{})
	defer f.Release()
	part := f.Add()
	part.Topic, part.Err = b.Topic([]byte("orders"))
	part.Offset, part.BytesMax, f.BytesMax, f.Done = offset, 1<<20, 1<<20, func(*broker.Fetch) { close(done) }
	for _, option := range options {
		option(f)
	}
	f.Start(context.Background())
	<-done
	result := fetched{FetchPart: f.Parts[0]}
	for data := slices.Concat(result.Batches...); len(data) > 0; data = data[record.Batch(data).SizeBytes():] {
		result.offsets = append(result.offsets, record.Batch(data).BaseOffset())
	}
	return result
}

func (n *rigNode) fetch(offset int64, options ...func(*broker.Fetch)) fetched {
	return fetchFrom(n.Broker, offset, options...)
}

func readCommitted(f *broker.Fetch) { f.ReadCommitted = true }

func (c *clusterRig) expectBatches(got fetched, want ...int64) {
	c.Helper()
	if got.Err != nil || !slices.Equal(got.offsets, want) {
		c.Fatalf("fetched batches at %v with error %v, want %v", got.offsets, got.Err, want)
	}
}
