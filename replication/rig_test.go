package replication

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/engine/disk/crash"
	"ringlog/engine/replica"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/test/kit/simengine"
)

// rig is three brokers with one partition, on simulated disks, in one goroutine. Broker 1 is the first leader.
type rig struct {
	*testing.T
	now      time.Duration
	image    *meta.Image
	config   engine.LogConfig
	settings Settings
	hosts    [4]*host // by broker id
	pipes    []*pipe
	commands []func()
	severed  []route // frames on them wait
	noQuorum bool    // commands wait
	seed     uint64
}

type host struct {
	id        int32
	rack      *string // from the next start
	disk      *crash.Disk
	latency   time.Duration // of its disk
	engine    *engine.Stepper
	node      *Node // nil while the broker is down
	log       *engine.Log
	health    DiskHealth
	stored    *meta.Image // on its disk at the last start, if a test sets it
	forked    bool        // stored is from another history at the next start
	doubted   []meta.LogID
	salvaged  []string // "key=value", with " accepted" if the loss was
	noRoom    bool     // nothing can be set aside
	leaseLost bool
	isolated  bool // its frames wait, and it gets no images
	deaf      bool // frames to it wait
	stalled   bool // its shard does not run
	poisoned  bool // its log has failed and stays open
}

// pipe is one direction of a connection.
type pipe struct {
	from, to *host
	back     *pipe
	link     *Link // that receives
	bytes    bytes.Buffer
	closed   bool
}

func (p *pipe) Send(f *Frame) {
	_, _ = f.WriteTo(&p.bytes)
	f.Release()
}

func (p *pipe) Close() { p.closed, p.back.closed = true, true }

func newRig(t *testing.T, config engine.LogConfig, configs map[string]string) *rig {
	return newRigAt(t, meta.LevelFloor, config, configs)
}

func newRigAt(t *testing.T, level meta.FeatureLevel, config engine.LogConfig, configs map[string]string) *rig {
	r := &rig{T: t, image: meta.NewImage(), config: config, settings: Settings{LagMax: 3 * time.Second}}
	r.commit(meta.FormatCluster{ClusterID: "AAAAAAAAAAAAAAAAAAAAAg"})
	r.commit(meta.RaiseLevel{Level: level})
	for id := int32(1); id <= 3; id++ {
		r.hosts[id] = &host{id: id, disk: crash.New(crash.Options{Seed: uint64(id)})}
		r.commit(meta.JoinCluster{ID: id, DirectoryID: [16]byte{byte(id)}, PeerAddress: fmt.Sprint("peer:", id), Voters: 3})
		r.start(id)
	}
	topic := meta.NewTopic{Name: "t", Replicas: [][]int32{{1, 2, 3}}, Configs: configs}
	r.check(topic.Draw(rand.NewChaCha8([32]byte{}), 1))
	r.commit(meta.CreateTopics{Topics: []meta.NewTopic{topic}})
	r.pass(time.Second)
	return r
}

func (r *rig) check(err error) {
	if err != nil {
		r.Helper() // too slow to call at every turn
		r.Fatal(err)
	}
}

func (r *rig) commit(command meta.Command) {
	r.Helper()
	_, err := r.apply(command)
	r.check(err)
}

func (r *rig) apply(command meta.Command) (result meta.Result, err error) {
	r.image, _, result, err = meta.Apply(r.image, r.image.Index+1, command)
	return result, err
}

func (r *rig) topic() *meta.Topic {
	topic, _ := r.image.Topic("t")
	return topic
}

func (r *rig) partition() *meta.Partition { return &r.topic().Partitions[0] }
func (r *rig) leader() *host              { return r.hosts[r.partition().Leader] }
func (r *rig) millis() int64              { return simengine.Millis(r.now) }

func (r *rig) epochOf(id int32) int64 {
	if b, ok := r.image.Broker(id); ok {
		return b.Epoch
	}
	return 0
}

func (r *rig) start(id int32) {
	h, logger := r.hosts[id], slog.New(slog.NewTextHandler(r.Output(), nil)).With("node", id)
	command := meta.StartBroker{ID: id, Host: "h", Port: id, Rack: h.rack, DirectoryID: [16]byte{byte(id)}, MinISR: 2, PreviousEpoch: r.epochOf(id)}
	if r.config.FlushMessages > 1 && r.topic() != nil {
		command.Unsynced = []meta.TopicID{r.topic().ID}
	}
	r.commit(command)
	stepper, free, err := simengine.Start(&delayedDisk{Disk: h.disk, now: &r.now, latency: &h.latency}, &r.now, logger)
	r.check(err)
	r.Cleanup(free)
	h.engine, h.isolated = stepper, false
	if h.forked {
		log, _ := r.partition().Log(id)
		h.doubted, h.forked = []meta.LogID{log.ID}, false
	}
	h.node = NewNode(Options{
		NodeID: id, BrokerEpoch: r.epochOf(id), Engine: stepper.Engine, Stored: h.stored, Logger: logger, Wake: func() {},
		Doubted: h.doubted, DoubtChanged: func(log meta.LogID, doubted bool) {
			if h.doubted = nil; doubted {
				h.doubted = []meta.LogID{log}
			}
		},
		SetAside: r.setAside(h), LeaseValid: func() bool { return !h.leaseLost }, Disk: func() DiskHealth { return h.health },
		Dial: func(link *Link) Conn {
			out := &pipe{from: h, to: r.hosts[link.Broker]}
			out.back = &pipe{from: out.to, to: h, back: out, link: link}
			r.pipes = append(r.pipes, out, out.back)
			return out
		},
		Propose: func(command meta.Command, done func(meta.Result, error)) {
			r.commands = append(r.commands, func() { done(r.apply(command)) })
		},
	})
	h.node.Step(r.now)
}

func (r *rig) fence(id int32) { r.commit(meta.FenceBroker{ID: id, Epoch: r.epochOf(id)}) }

// cut removes the power of brokers and fences them.
func (r *rig) cut(ids ...int32) {
	for _, id := range ids {
		h := r.hosts[id]
		r.seed++
		h.disk = h.disk.Crash(r.seed)
		h.engine.Abandon()
		h.node.Close()
		h.node = nil
		r.fence(id)
	}
}

func (r *rig) openLog(h *host) (log *engine.Log, err error) {
	if h.stalled || h.poisoned { // opening would run the shard, or fail
		return h.log, nil
	}
	assigned, _ := r.partition().Log(h.id)
	h.log, err = simengine.OpenLog(r.Context(), h.engine, assigned, engine.LogSpec{Label: "t-0", Config: r.config, Replica: replica.New(replica.Options{})})
	return h.log, err
}

// turn lets everything take one step, and 5 ms pass.
func (r *rig) turn() {
	r.now += 5 * time.Millisecond
	for ; len(r.commands) > 0 && !r.noQuorum; r.commands = r.commands[1:] {
		r.commands[0]()
	}
	r.pipes = slices.DeleteFunc(r.pipes, r.deliver)
	for _, h := range r.hosts[1:] {
		if h.node == nil {
			continue
		}
		if h.node.image != r.image && !h.isolated {
			topic := Topic{Topic: r.topic(), Relaxed: r.config.FlushMessages > 1, Log: func(int32) (*engine.Log, error) { return r.openLog(h) }}
			h.node.Apply(Update{Image: r.image, Settings: r.settings, Topics: []Topic{topic}})
		}
		if h.node.Step(r.now); !h.stalled {
			r.check(h.engine.Turn())
		}
	}
}

func (r *rig) deliver(p *pipe) (ended bool) {
	switch {
	case p.closed || p.to.node == nil:
		if p.Close(); p.link != nil {
			p.link.Close()
		}
		return true
	case p.from.isolated || p.to.isolated || p.to.deaf || slices.Contains(r.severed, route{p.from.id, p.to.id}):
		return false
	case p.link == nil:
		p.link = p.to.node.Accept(p.from.id, Route{}, p.back)
	}
	for p.bytes.Len() > 0 {
		f, err := ReadFrame(&p.bytes)
		r.check(err)
		p.link.Receive(f)
	}
	return false
}

func (r *rig) pass(d time.Duration) {
	for end := r.now + d; r.now < end; {
		r.turn()
	}
}

func (r *rig) until(what string, done func() bool) {
	r.Helper()
	for end := r.now + time.Minute; !done(); r.turn() {
		if r.now > end {
			r.Fatalf("timed out waiting for %s; partition %+v", what, *r.partition())
		}
	}
}

// produced is a submitted batch and its result.
type produced struct {
	*engine.Append
	done bool
}

var batchOf = simengine.Batch

func plain(pairs ...string) record.Batch { return batchOf(record.BuilderOptions{}, pairs...) }

func (h *host) submit(a engine.Append) *produced {
	a.Log = h.log
	p := new(produced)
	p.Append = simengine.Submit(h.engine, nil, a, func(*engine.Append) { p.done = true })
	return p
}

func (r *rig) result(p *produced) error {
	r.Helper()
	r.until("a produce response", func() bool { return p.done })
	return p.Err
}

// produce appends with acks=all on the current leader.
func (r *rig) produce(batch record.Batch) int64 {
	r.Helper()
	r.turn()
	p := r.leader().submit(engine.Append{Batch: batch})
	r.check(r.result(p))
	return p.BaseOffset
}

// await runs a wait on a broker, under the leader epoch that it knows.
func (r *rig) await(h *host, w Wait) (err error) {
	done := false
	w.Topic, w.LeaderEpoch, w.Timeout = r.topic().ID, h.node.partitions[0].meta.LeaderEpoch, cmp.Or(w.Timeout, time.Second)
	w.Done = func(result error) { err, done = result, true }
	h.node.Await(w)
	r.until("a wait", func() bool { return done })
	return err
}

// read returns the committed batches of a replica.
func (r *rig) read(h *host) (data []byte, err error) {
	for offset := h.log.State().Start; err == nil && offset < h.log.State().HighWatermark; {
		done := false
		read := &engine.Read{Parts: []engine.ReadPart{{Log: h.log, Offset: offset, BytesMax: 1 << 20}}, BytesMax: 1 << 20, Done: func(*engine.Read) { done = true }}
		h.engine.Read(read)
		r.until("a read", func() bool { return done })
		for batch := range batches(slices.Concat(read.Parts[0].Batches...)) {
			data, offset = append(data, batch...), batch.LastOffset()+1
		}
		err = read.Parts[0].Err
		read.Release()
	}
	return data, err
}

// records returns the committed records of a replica as "key=value".
func (r *rig) records(h *host) (found []string) {
	data, err := r.read(h)
	r.check(err)
	var reader record.Reader
	defer reader.Close()
	for batch := range batches(data) {
		for reader.Reset(batch); reader.Next(); {
			found = append(found, fmt.Sprintf("%s=%s", reader.Record().Key, reader.Record().Value))
		}
	}
	return found
}

// converge waits until all replicas are in sync and, unless compacted, checks that they are identical.
func (r *rig) converge() {
	r.Helper()
	r.turn()
	r.until("all replicas in sync", func() bool {
		return len(r.partition().ISR) == 3 && !slices.ContainsFunc(r.hosts[1:], func(h *host) bool {
			s, want := h.log.State(), r.leader().log.State()
			return s.HighWatermark != want.Next || s.Start != want.Start || s.Role.Epoch != r.partition().LeaderEpoch
		})
	})
	want, _ := r.read(r.leader())
	for _, h := range r.hosts[1:] {
		if got, err := r.read(h); err != nil || !r.config.Compact && !bytes.Equal(got, want) {
			r.Fatalf("broker %d has %d bytes that differ from the leader's %d: %v", h.id, len(got), len(want), err)
		}
	}
}

func (r *rig) expect(want ...string) {
	r.Helper()
	if r.converge(); !slices.Equal(r.records(r.leader()), want) {
		r.Fatalf("records %q, want %q", r.records(r.leader()), want)
	}
}
