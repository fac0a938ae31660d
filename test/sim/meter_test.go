package sim

import (
	"encoding/json"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"ringlog/cluster/controller"
	"ringlog/meta"
	"ringlog/raftctl/raftnode"
)

// frameHeaderBytes precede every message on the peer port.
const frameHeaderBytes = 8

// cost is the work of the control plane during an event. All but the CPU times is deterministic.
type cost struct {
	took                        time.Duration // simulated
	commands, commandBytes      int
	messages, messageBytes      int
	controllerCPU, followersCPU time.Duration
}

// meter measures a cluster without engines.
type meter struct {
	cost
	stopped map[int32]bool // only these brokers may be fenced
}

func threadCPU() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now) // this clock always exists
	return time.Duration(now.Nano())
}

// timed runs code of the product, and charges its CPU time to the process. The goroutine must be locked to its thread.
func (p *process) timed(run func()) {
	m := p.world.meter
	if m == nil {
		run()
		return
	}
	began := threadCPU()
	if run(); p.quorum.Image().ControllerID == p.id {
		m.controllerCPU += threadCPU() - began
	} else {
		m.followersCPU += threadCPU() - began
	}
}

// reaches reports whether a message to a node is to be counted. A link to a node that is down carries nothing.
func (p *process) reaches(to int32) bool {
	return p.world.meter != nil && to >= 0 && to != p.id && p.world.hosts[to].process != nil
}

func (m *meter) count(bytes int) {
	m.messages++
	m.messageBytes += frameHeaderBytes + bytes
}

func (p *process) countRaft(m *raftpb.Message) {
	if p.reaches(raftnode.NodeID(m.GetTo())) {
		p.world.meter.count(proto.Size(m))
	}
}

func (p *process) countHeartbeat(to int32, beat controller.Heartbeat) {
	if p.reaches(to) {
		body, err := json.Marshal(beat)
		p.world.must(err)
		p.world.meter.count(len("cluster.heartbeat\x00") + len(body))
		p.world.meter.count(len("\x007000000000")) // the lease
	}
}

func (p *process) countPing(to int32, ping controller.Ping, pong controller.Pong) {
	if p.reaches(to) {
		request, _ := json.Marshal(ping) // numbers always encode
		response, _ := json.Marshal(pong)
		p.world.meter.count(len("cluster.ping\x00") + len(request))
		p.world.meter.count(1 + len(response))
	}
}

func (p *process) countCommand(command meta.Command) {
	if m := p.world.meter; m != nil {
		m.commands++
		m.commandBytes += len(raftnode.Encode(command).Data)
	}
}
