package sim

import (
	"log/slog"
	"os"
	"time"

	"ringlog/cluster/controller"
	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

// process is one run of a broker.
type process struct {
	*host
	world  *world
	logger *slog.Logger
	epoch  int64       // 0 until it has registered
	stored *meta.Image // its whole metadata log at startup
	paused bool
	held   []func() // what arrived during the pause
	// acknowledgedAlone is above the offsets that it has acknowledged with acks=1.
	acknowledgedAlone map[meta.TopicID]int64
	member
	broker
}

// start restarts a host that is down.
func (w *world) start(h *host) {
	if h.store == nil {
		w.join(h)
		return
	}
	snapshot, _ := h.store.MemoryStorage.Snapshot()
	image, err := meta.DecodeImage(snapshot.GetData())
	w.must(err)
	w.trace("start %d", h.id)
	p := w.launch(h, image)
	p.stored = w.replay(h.store, image)
	p.register()
}

// startAll runs the brokers that newWorld has registered.
func (w *world) startAll() {
	for _, h := range w.hosts {
		w.launch(h, w.image).serve(brokerEpoch(w.image, h.id))
	}
}

func (w *world) launch(h *host, image *meta.Image) *process {
	p := &process{host: h, world: w, logger: slog.New(slog.DiscardHandler)}
	if *verbose {
		p.logger = slog.New(slog.NewTextHandler(os.Stdout, nil)).With("node", h.id)
	}
	node, err := raftnode.New(h.id, h.store, image, w.random.Uint64(), silentRaft)
	w.must(err)
	p.member = member{quorum: node, proposals: make(map[uint64]func(meta.Result, error)), lastController: -1}
	h.process, h.refusing, h.store.node = p, false, node
	p.witness.Self = h.id
	p.every(100*ms, p.tick)
	p.every(controller.PingInterval, p.pingVoters)
	return p
}

// join asks other nodes to admit a host with an empty disk, until one does.
func (w *world) join(h *host) {
	w.request(pick(w, w.hosts...).id, func(p *process) {
		p.propose(h.joining(3), func(_ meta.Result, err error) {
			if err == nil && h.store == nil {
				snapshot, _ := p.store.Snapshot()
				h.store = w.newRaftStore(snapshot)
			}
		})
	})
	w.after(time.Second, func() { w.start(h) })
}

func (p *process) register() {
	p.propose(p.registration(brokerEpoch(p.quorum.Image(), p.id)), func(result meta.Result, err error) {
		if err != nil {
			p.after(100*ms, p.register)
			return
		}
		p.serve(result.(meta.StartBrokerResult).BrokerEpoch)
	})
}

func brokerEpoch(image *meta.Image, id int32) int64 {
	b, _ := image.Broker(id)
	return b.Epoch
}

func (p *process) running() bool { return p.host.process == p }

// do gives the process an input and lets it react.
func (p *process) do(input func()) {
	switch {
	case !p.running():
	case p.paused:
		p.held = append(p.held, input)
	default:
		input()
		if p.running() {
			p.advanceQuorum()
			p.advanceBroker()
		}
	}
}

func (p *process) after(d time.Duration, input func()) { p.world.after(d, func() { p.do(input) }) }

func (p *process) every(d time.Duration, input func()) {
	var repeat func()
	repeat = func() {
		input()
		p.after(d, repeat)
	}
	p.after(p.world.upTo(d), repeat)
}

// stop ends the process without warning. Its peers notice only if the host still has power.
func (p *process) stop(powerLost bool) {
	w := p.world
	w.trace("stop %d, power lost: %t", p.id, powerLost)
	p.host.process, p.refusing = nil, !powerLost
	if powerLost {
		p.disk = p.disk.Crash(w.random.Uint64())
	} else {
		p.disk = p.disk.Kill(w.random.Uint64())
		for _, c := range p.pipes {
			c.Close()
		}
	}
	if p.engine != nil {
		p.engine.Abandon()
	}
}
