package sim

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ringlog/cluster/controller"
	"ringlog/meta"
)

const replicasPerBroker = 384

var (
	tableSizes = flag.String("sim.brokers", "", "comma-separated cluster sizes for TestControlPlaneTable")
	tableRoll  = flag.Int("sim.roll", meta.MembersMax, "how many brokers its rolling restart covers at most")
	zones      = []string{"a", "b", "c"}
)

// The events of measureEvents, in order.
const (
	idleSecond = "Idle second"
	brokerLoss = "Broker killed"
	brokerBack = "Broker returns"
	zoneLoss   = "Zone loses power"
	zoneBack   = "Zone returns"
	rebalance  = "Its leaders return"
	failover   = "Controller killed"
	rolledNode = "Rolling restart, per broker"
)

var measuredEvents = []string{idleSecond, brokerLoss, brokerBack, zoneLoss, zoneBack, rebalance, failover, rolledNode}

// newZonedCluster starts brokers in three zones, with five voters and topics of 12 partitions at replication factor 3.
func newZonedCluster(t *testing.T, brokers int) *world {
	var topics []meta.NewTopic
	for left := brokers * replicasPerBroker / 3; left > 0; left -= 12 {
		topics = append(topics, meta.NewTopic{Name: fmt.Sprint("topic-", len(topics)), ReplicationFactor: 3, LogIDs: make([]meta.LogID, min(left, 12))})
	}
	w := newWorld(t, 1, int32(brokers), 5, topics, zones...)
	w.metadataOnly, w.meter = true, &meter{stopped: map[int32]bool{}}
	w.startAll()
	for _, h := range w.hosts {
		h.process.expandISRs()
	}
	w.pass(5 * time.Second)
	return w
}

// expandISRs stands in for replication: within about 100 ms of a follower's registration, a leader proposes it for all
// its ISRs in one command.
func (p *process) expandISRs() {
	var checked uint64
	proposing := false
	p.every(100*ms, func() {
		image := p.quorum.Image()
		if proposing || image.Index == checked || !image.Alive(p.id) {
			return
		}
		checked = image.Index
		command := meta.AlterPartitions{Broker: p.id, BrokerEpoch: p.epoch}
		for topic, m := range image.Partitions() {
			if m.Leader != p.id || len(m.ISR) == len(m.Replicas) {
				continue
			}
			change := meta.ISRChange{Topic: topic.ID, Partition: m.ID, LeaderEpoch: m.LeaderEpoch, PartitionEpoch: m.PartitionEpoch}
			for n, id := range m.Replicas {
				if slices.Contains(m.ISR, id) {
					change.ISR = append(change.ISR, meta.ISRMember{Broker: id})
				} else if image.Alive(id) {
					change.ISR = append(change.ISR, meta.ISRMember{Broker: id, BrokerEpoch: brokerEpoch(image, id), LogID: m.Logs[n].ID})
				}
			}
			if len(change.ISR) > len(m.ISR) {
				command.Changes = append(command.Changes, change)
			}
		}
		if proposing = len(command.Changes) > 0; proposing {
			p.propose(command, func(meta.Result, error) { proposing, checked = false, 0 })
		}
	})
}

// settled reports whether exactly the running brokers are in the ISRs, and all of them know it.
func (w *world) settled() bool {
	for _, h := range w.hosts {
		if up := h.process != nil; up != w.image.Alive(h.id) {
			return false
		} else if !up {
			continue
		}
		image := h.process.quorum.Image()
		if image.Index != w.image.Index || image.ControllerID < 0 || w.hosts[image.ControllerID].process == nil {
			return false
		}
	}
	for _, p := range w.image.Partitions() {
		if len(p.ISR) < len(p.Replicas) && slices.ContainsFunc(p.Replicas, func(id int32) bool { return w.image.Alive(id) && !slices.Contains(p.ISR, id) }) {
			return false
		}
	}
	return true
}

func (w *world) awaitSettled() {
	if !w.until(w.settled) {
		w.violate(liveness, "the cluster does not settle")
	}
}

// measure returns the cost of an event, until the cluster has settled.
func (w *world) measure(event func()) cost {
	began := w.now
	w.meter.cost = cost{}
	event()
	w.awaitSettled()
	w.meter.took = w.now - began
	spent := w.meter.cost
	if w.checkSameImages(); w.violated != "" {
		w.t.Fatal(w.violation)
	}
	return spent
}

// halt stops hosts. It compacts their logs first, so that the test need not replay them.
func (w *world) halt(powerLost bool, hosts ...*host) {
	for _, h := range hosts {
		w.meter.stopped[h.id] = true
		h.store.compact()
		h.process.stop(powerLost)
	}
}

func (w *world) resume(hosts ...*host) {
	for _, h := range hosts {
		w.start(h)
		h.process.expandISRs()
	}
	w.awaitSettled()
	clear(w.meter.stopped)
}

// handOver is the controlled shutdown of package cluster.
func (w *world) handOver(h *host) {
	p := h.process
	w.meter.stopped[h.id] = true
	p.do(func() { p.propose(meta.FenceBroker{ID: p.id, Epoch: p.epoch, Stopped: true}, ignoreOutcome) })
	w.until(func() bool { return !p.quorum.Image().Alive(p.id) })
	w.until(func() (done bool) {
		p.do(func() { done = !p.quorum.Resign() })
		return done
	})
	w.halt(false, h)
}

// electPreferred proposes what the controller decides when leader.imbalance.check.interval.seconds has passed.
func (w *world) electPreferred() {
	p, done := w.controllerHost().process, false
	due := controller.New(w.now-ms, controller.Config{SessionTimeout: sessionTimeout, RebalanceInterval: ms}, w.image, -1)
	var decision controller.Decision
	var decided bool
	if p.timed(func() { decision, decided = due.Step(w.now, w.image) }); decided {
		p.do(func() { p.propose(decision.Command, func(meta.Result, error) { done = true }) })
		w.until(func() bool { return done && w.settled() })
	}
}

func (w *world) controllerHost() *host {
	return w.hosts[w.hosts[len(w.hosts)-1].process.quorum.Image().ControllerID]
}

// measureEvents returns the cost of each event in a cluster of the given size, and the size of its snapshot. The rolling
// restart covers up to roll brokers, evenly spread. Leadership returns to the preferred replicas between events.
func measureEvents(t *testing.T, brokers, roll int) (costs map[string]cost, snapshotBytes int) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	w, costs := newZonedCluster(t, brokers), map[string]cost{}
	snapshotBytes = len(meta.AppendImage(nil, w.image))
	event := func(name string, run func()) { costs[name] = w.measure(run) }
	event(idleSecond, func() { w.pass(10 * time.Second) })
	costs[idleSecond] = costs[idleSecond].divided(10)

	learner := w.hosts[brokers/2]
	event(brokerLoss, func() { w.halt(false, learner) })
	event(brokerBack, func() { w.resume(learner) })

	w.electPreferred()
	w.pass(silenceTimeout) // the voters get pings from the restarted broker
	lost := w.hosts[w.controllerHost().id+1].rack
	zone := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return h.rack != lost })
	event(zoneLoss, func() { w.halt(true, zone...) })
	event(zoneBack, func() { w.resume(zone...) })

	event(rebalance, w.electPreferred)

	old := w.controllerHost()
	event(failover, func() { w.halt(false, old) })
	w.resume(old)
	w.electPreferred()

	roll = min(roll, brokers)
	event(rolledNode, func() {
		for i := range roll {
			h := w.hosts[i*brokers/roll]
			w.handOver(h)
			w.resume(h)
		}
	})
	costs[rolledNode] = costs[rolledNode].divided(roll)
	return costs, snapshotBytes
}

func (c cost) divided(n int) cost {
	d := time.Duration(n)
	return cost{c.took / d, c.commands / n, c.commandBytes / n, c.messages / n, c.messageBytes / n, c.controllerCPU / d, c.followersCPU / d}
}

// TestControlPlaneGrowth bounds the work of each event by a function of the number of brokers.
func TestControlPlaneGrowth(t *testing.T) {
	for _, n := range []int{9, 18} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			costs, _ := measureEvents(t, n, 3)
			const rejoinBytes = 80 * replicasPerBroker
			for event, most := range map[string]cost{
				idleSecond: {messages: (12 + 20) * n}, // 20 for two pings to each of five voters
				brokerLoss: {commands: 1, commandBytes: 40, messages: 20 * n},
				brokerBack: {commands: n, commandBytes: rejoinBytes, messages: 4 * n * n},
				zoneLoss:   {commands: n / 3, commandBytes: 40 * n / 3, messages: 90 * n},
				zoneBack:   {commands: 2 * n, commandBytes: rejoinBytes * n / 3, messages: 5 * n * n},
				rebalance:  {commands: 1, commandBytes: 20 * replicasPerBroker * n / 9, messages: 8 * n},
				failover:   {commands: 1, commandBytes: 40, messages: 30 * n},
				rolledNode: {commands: n + 1, commandBytes: rejoinBytes, messages: 5 * n * n},
			} {
				if got := costs[event]; got.messages == 0 || got.commands > most.commands || got.commandBytes > most.commandBytes || got.messages > most.messages {
					t.Errorf("%s: %+v, want at most %+v", event, got, most)
				}
			}
		})
	}
}

// TestControlPlaneTable prints the costs that docs/internals/performance.md describes. It is no Benchmark because only a test can seed
// raft's election timeouts.
func TestControlPlaneTable(t *testing.T) {
	if *tableSizes == "" {
		const reason = "a benchmark of several minutes: run it with -args -sim.brokers=16,32,64,128"
		t.Skip(reason)
	}
	rows := map[string]string{}
	for size := range strings.SplitSeq(*tableSizes, ",") {
		brokers, err := strconv.Atoi(size)
		if err != nil || brokers < 9 || brokers > 256 || *tableRoll < 1 {
			t.Fatalf("-sim.brokers has %q, but takes sizes from 9 to 256; -sim.roll must be positive", size)
		}
		t.Run(size, func(t *testing.T) {
			costs, snapshotBytes := measureEvents(t, brokers, *tableRoll)
			fmt.Printf("%d brokers, %d replicas: snapshot of %.0f kB\n", brokers, brokers*replicasPerBroker, float64(snapshotBytes)/1e3)
			for event, c := range costs {
				name := event
				if rows[event] != "" {
					name = ""
				}
				rows[event] += fmt.Sprintf("| %s | %d | %.2f | %d | %.2f | %d | %.0f | %.1f | %.1f |\n", name, brokers, c.took.Seconds(), c.commands, float64(c.commandBytes)/1e3,
					c.messages, float64(c.messageBytes)/1e3, c.controllerCPU.Seconds()*1e3, c.followersCPU.Seconds()*1e3/float64(brokers-1))
			}
		})
	}
	fmt.Print("\n| Event | Brokers | Seconds | Commands | Log, kB | Messages | Network, kB | Controller CPU, ms | CPU per other broker, ms |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|\n")
	for _, event := range measuredEvents {
		fmt.Print(rows[event])
	}
}
