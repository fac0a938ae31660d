package sim

import (
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication"
	"ringlog/test/kit/simengine"
)

// broker stands in for package broker: it hands images and requests to replication and the engine.
type broker struct {
	engine       *engine.Stepper
	nodes        []*replication.Node
	view         *meta.Image
	logs         map[*history]*engine.Log
	coordinators map[*history]*coordinator
	pipes        []*pipe
	turning      bool
	// The disk does not respond before diskStall, and no image is applied before viewStall.
	diskStall, viewStall time.Duration
}

func (p *process) serve(epoch int64) {
	w := p.world
	if p.epoch = epoch; w.metadataOnly {
		return
	}
	stepper, free, err := simengine.Start(p.disk, &w.now, p.logger)
	w.must(err)
	w.t.Cleanup(free)
	p.engine, p.coordinators = stepper, make(map[*history]*coordinator)
	options := replication.Options{
		NodeID: p.id, BrokerEpoch: epoch, Engine: stepper.Engine, Stored: p.stored, Logger: p.logger, Dial: p.dial, Propose: p.propose, LeaseValid: p.leaseValid,
		SetAside:      p.setAside,
		Wake:          func() {}, // every input is followed by a step
		WakeFromShard: func(uint64) {},
		Disk:          func() replication.DiskHealth { return replication.DiskHealth{Stalled: w.now < p.diskStall} },
	}
	for range replication.WorkerCount([]int{1, 8, 2, 8, 3}[epoch%5]) {
		p.nodes = append(p.nodes, replication.NewNode(options))
	}
	if replication.Divide(p.nodes); p.id%2 == 1 { // the others behave like shards that are too busy
		stepper.SetRelay(func(_ int, idle bool) (ran bool) {
			for _, node := range p.nodes {
				ran = idle && p.running() && node.Relay(w.now) || ran
			}
			return ran
		})
	}
	p.stepNodes()
	p.applyImage()
	p.every(replication.TickInterval, p.stepCoordinators)
	p.every(sessionTimeout/9, p.reportFaults)
	p.runElector(replication.NewElector(p.id, sessionTimeout, w.random))
}

func (p *process) nodeOf(h *history) *replication.Node {
	return p.nodes[replication.WorkerOf(h.topic, 0, len(p.nodes))]
}

func (p *process) stepNodes() {
	for _, node := range p.nodes {
		node.Step(p.world.now)
	}
}

func (p *process) advanceBroker() {
	w := p.world
	if p.nodes == nil {
		return
	}
	if p.view.Index != p.quorum.Image().Index && w.now >= p.viewStall {
		p.applyImage()
	}
	p.stepNodes()
	if at, ok := p.engine.NextTimer(); p.turning || p.engine.Idle() && (!ok || at > w.now) {
		return
	}
	p.turning = true
	p.after(max(w.upTo(2*ms)+p.slowness.disk, p.diskStall-w.now), func() {
		p.turning = false
		w.must(p.engine.Turn())
		p.checkFrontiers()
	})
}

func (p *process) applyImage() {
	p.view, p.logs = p.quorum.Image(), make(map[*history]*engine.Log)
	update := replication.Update{Image: p.view, Settings: replication.Settings{LagMax: p.world.lagMax, StallMax: p.world.stallMax}}
	for _, h := range p.world.histories {
		topic, _ := p.view.TopicByID(h.topic)
		update.Topics = append(update.Topics, replication.Topic{Topic: topic, Log: func(int32) (*engine.Log, error) { return p.openLog(h) }})
	}
	for _, node := range p.nodes {
		node.Apply(update)
	}
	p.stepCoordinators()
	for _, tombstone := range p.view.Tombstones() {
		if id := engine.LogID(tombstone.LogID); slices.Contains(tombstone.Brokers, p.id) {
			err := p.engine.Delete(p.world.t.Context(), id)
			if errors.Is(err, engine.ErrUnknownLog) {
				err = p.engine.Remove(p.world.t.Context(), id)
			}
			if err == nil {
				p.propose(meta.RemoveTombstones{Broker: p.id, LogIDs: []meta.LogID{tombstone.LogID}}, ignoreOutcome)
			}
		}
	}
}

func (p *process) openLog(h *history) (log *engine.Log, err error) {
	w := p.world
	assigned, _ := h.in(p.view).Log(p.id)
	if log, _ = p.engine.Log(engine.LogID(assigned.ID)); log == nil {
		watched := &observer{Partition: replica.New(replica.Options{}), process: p, history: h, shadow: w.shadow(assigned.ID)}
		spec := engine.LogSpec{Label: h.name, Config: engine.LogConfig{SegmentBytes: 16 << 10}, Replica: watched}
		if log, err = simengine.OpenLog(w.t.Context(), p.engine, assigned, spec); err != nil {
			w.violate(deletion, "broker %d cannot open %s: %v", p.id, h.name, err)
		}
	}
	p.logs[h] = log
	return log, err
}

// submit appends a copy of a batch.
func (p *process) submit(h *history, series *engine.Series, a engine.Append, done func(*engine.Append)) {
	if a.Log, a.Batch = p.logs[h], slices.Clone(a.Batch); a.Log == nil {
		p.after(0, func() { done(&engine.Append{Err: replica.ErrNotLeader}) })
		return
	}
	simengine.Submit(p.engine, series, a, func(result *engine.Append) { p.after(0, func() { done(result) }) })
}

func (p *process) await(h *history, wait replication.Wait, done func(ok bool)) {
	wait.Topic, wait.LeaderEpoch, wait.Timeout = h.topic, h.in(p.view).LeaderEpoch, 2*time.Second
	wait.Done = func(err error) { p.after(0, func() { done(err == nil && p.logs[h] != nil) }) }
	p.nodeOf(h).Await(wait)
}

// scan reads a local log from an offset to its high watermark, and checks what it finds.
func (p *process) scan(h *history, offset int64, done func([]record.Batch, error)) {
	log := p.logs[h]
	end := log.Frontiers().HighWatermark
	var found []record.Batch
	var next func(error)
	next = func(err error) {
		if err != nil || offset >= end {
			done(found, err)
			return
		}
		p.read(engine.ReadPart{Log: log, Offset: offset}, func(part *engine.ReadPart, batches []record.Batch) {
			for _, batch := range batches {
				h.checkRead(batch)
				found, offset = append(found, batch), batch.LastOffset()+1
			}
			next(part.Err)
		})
	}
	next(nil)
}

func (p *process) read(part engine.ReadPart, done func(*engine.ReadPart, []record.Batch)) {
	part.BytesMax = 64 << 10
	p.engine.Read(&engine.Read{Parts: []engine.ReadPart{part}, BytesMax: part.BytesMax, Done: func(read *engine.Read) {
		p.after(0, func() {
			defer read.Release()
			var batches []record.Batch
			for data := slices.Concat(read.Parts[0].Batches...); len(data) > 0; {
				batch, rest, err := record.Next(data)
				p.world.must(err)
				batches, data = append(batches, batch), rest
			}
			done(&read.Parts[0], batches)
		})
	}})
}
