package clientsim

// Faults of the network overlap freely. Those of the cluster run one after another on the goroutine of the world, so that
// each begins with all brokers running.

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/group"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

const (
	// Programs produce to eventsTopic and, in bursts, to bulkTopic. Transactions copy eventsTopic to outputTopic.
	eventsTopic = "events"
	bulkTopic   = "bulk"
	outputTopic = "output"

	outageMax = 150 * time.Second // outlasts every default timeout but MaxPollInterval
)

var topics = []string{eventsTopic, bulkTopic, outputTopic}

type fault func(w *world, r dice)

var (
	routineEvents = []fault{(*world).moveLeaders, (*world).moveLeaders, (*world).addPartition}
	clusterFaults = append([]fault{
		(*world).crashBrokers, (*world).crashBrokers, (*world).freezeBroker, (*world).delayMetadata,
		(*world).recreateTopic, (*world).deleteRecords, (*world).deleteGroups, (*world).replaceCluster, (*world).recreateTopic,
		(*world).denyAccess, (*world).denyAccess,
	}, routineEvents...)
)

func (w *world) injectFaults(r dice, length time.Duration) {
	end := time.Now().Add(length)
	var network sync.WaitGroup
	defer network.Wait()
	faults := routineEvents
	if !w.routine {
		faults = clusterFaults
		w.cluster.lowerLimit.Store(pick[int64](w.dice("batch limit"), 0, 0, 0, 0, 3000, 20000))
		for i := range r.IntN(4) {
			network.Go(func() { w.disturbNetwork(w.dice(fmt.Sprint("network", i)), length) })
		}
		for i := range r.IntN(3) {
			network.Go(func() { w.tamper(w.dice(fmt.Sprint("tampering", i)), length) })
		}
	}
	if w.hasTail {
		w.disturbFirstLookup(w.dice("first lookup"))
	}
	for range r.IntN(5) {
		if <-time.After(r.between(0, length)); time.Now().Before(end) {
			pick(r, faults...)(w, r)
		}
	}
	<-time.After(time.Until(end))
}

// disturbNetwork applies one fault between one host and one broker, or all of either.
func (w *world) disturbNetwork(r dice, within time.Duration) {
	if !r.chance(15) { // else it meets the first connection
		<-time.After(r.between(0, within))
	}
	processes, nodes := w.processes, []int{0, 1, 2}[:w.cluster.size]
	if r.chance(50) {
		processes = []*process{pick(r, processes...)}
	}
	if r.chance(50) {
		nodes = []int{pick(r, nodes...)}
	}
	kind := pick(r, "reset", "silent up", "silent down", "silent", "refused", "dropped", "slow")
	length, extraLatency := r.between(100*time.Millisecond, outageMax), r.between(100*time.Millisecond, 8*time.Second)
	apply := func(count int, resets bool) {
		for _, p := range processes {
			for _, node := range nodes {
				w.logf("network: %s between %s and broker %d: %+d", kind, p.name, node+1, count)
				p.host.change(func() { p.host.routes[node].disturb(kind, count, extraLatency) })
				if resets {
					p.host.reset(node)
				}
			}
		}
	}
	if kind == "reset" {
		for range 1 + r.IntN(5) {
			apply(0, true)
			<-time.After(r.between(time.Millisecond, 3*time.Second))
		}
		return
	}
	apply(+1, kind == "refused" || kind == "dropped")
	<-time.After(length)
	apply(-1, r.chance(30))
}

func (p *process) silenceDownlink(count int) {
	p.world.logf("network: silent down for %s: %+d", p.name, count)
	p.host.change(func() {
		for i := range p.host.routes {
			p.host.routes[i].disturb("silent down", count, 0)
		}
	})
}

func (r *route) disturb(kind string, count int, extraLatency time.Duration) {
	switch kind {
	case "silent up":
		r.silent[up] += count
	case "silent down":
		r.silent[down] += count
	case "silent":
		r.silent[up] += count
		r.silent[down] += count
	case "refused":
		r.refused += count
	case "dropped":
		r.dropped += count
	case "slow":
		r.latency += time.Duration(count) * extraLatency
	}
}

// moveLeaders also moves the coordinators.
func (w *world) moveLeaders(r dice) {
	if w.cluster.size == 1 {
		return
	}
	var elections []meta.Election
	names := append([]string{"__consumer_offsets", "__transaction_state"}, topics...)
	for _, name := range names {
		if topic, ok := w.cluster.current().Topic(name); ok && r.chance(70) {
			for _, p := range topic.Partitions {
				if len(p.ISR) > 0 {
					elections = append(elections, meta.Election{Topic: topic.ID, Partition: p.ID, Leader: pick(r, p.ISR...)})
				}
			}
		}
	}
	w.logf("cluster: leaders move")
	w.ledger.leadersChanged.Store(true)
	w.cluster.commit(meta.ElectLeaders{Elections: elections})
}

// lookupTrap holds back a request for a group's offsets until it gets its effect.
type lookupTrap struct {
	sprung chan struct{}
	effect chan effect
}

// disturbFirstLookup changes eventsTopic while a NewConsumer is likely to be storing its start.
func (w *world) disturbFirstLookup(r dice) {
	trap := &lookupTrap{make(chan struct{}), make(chan effect, 1)}
	w.cluster.lookupTrap.Store(trap)
	select {
	case <-trap.sprung:
	case <-time.After(3 * time.Second):
		if w.cluster.lookupTrap.Swap(nil) != nil {
			return
		}
	}
	if w.routine || w.security == nil {
		w.addPartitionTo(eventsTopic)
		trap.effect <- noEffect
		return
	}
	defer w.deny(meta.ACLPattern{Resource: meta.ACLTopic, Name: eventsTopic})()
	trap.effect <- rejectRequest // so that the client loads metadata before it goes on
	<-time.After(r.between(time.Second, 3*time.Second))
}

func (c *cluster) meetLookup(h wire.Header) effect {
	if h.Kind != wire.KindCommittedV2 {
		return noEffect
	}
	trap := c.lookupTrap.Swap(nil)
	if trap == nil {
		return noEffect
	}
	close(trap.sprung)
	return <-trap.effect
}

func (w *world) addPartition(r dice) { w.addPartitionTo(pick(r, topics...)) }

func (w *world) addPartitionTo(name string) {
	topic, _ := w.cluster.current().Topic(name)
	w.logf("cluster: %s gets a partition", topic.Name)
	errs, err := w.cluster.any().CreatePartitions(context.Background(), []broker.PartitionsSpec{{Name: topic.Name, Count: int32(len(topic.Partitions) + 1)}}, false)
	w.must(err)
	w.must(errs[0])
}

// crashBrokers takes down one broker, or two of three, which stops all writes.
func (w *world) crashBrokers(r dice) {
	c := &w.cluster
	crashed := r.Perm(c.size)[:min(c.size, pick(r, 1, 1, 2))]
	w.ledger.leadersChanged.Store(true)
	for _, i := range crashed {
		w.logf("cluster: broker %d crashes", i+1)
		c.stop(i)
		if c.size > 1 {
			<-time.After(r.between(0, 9*time.Second))
			c.commit(meta.FenceBroker{ID: int32(i + 1), Epoch: c.epochOf(i)})
		}
	}
	<-time.After(r.between(0, outageMax))
	for _, i := range slices.Backward(crashed) {
		w.logf("cluster: broker %d starts", i+1)
		c.start(i)
	}
	w.awaitReplicas()
}

// freezeBroker cuts a broker off from its clients and the control plane. It still takes itself for a leader when it returns.
func (w *world) freezeBroker(r dice) {
	c, i := &w.cluster, r.IntN(w.cluster.size)
	n := c.nodes[i].Load()
	silence := func(count int) {
		for _, p := range w.processes {
			p.host.change(func() { p.host.routes[i].disturb("silent", count, 0) })
		}
	}
	w.logf("cluster: broker %d freezes", i+1)
	w.ledger.leadersChanged.Store(true)
	silence(+1)
	n.metadata.shut()
	<-time.After(r.between(time.Second, 9*time.Second))
	if c.size > 1 {
		n.leaseLost.Store(true)
		c.commit(meta.FenceBroker{ID: int32(i + 1), Epoch: c.epochOf(i)})
	}
	<-time.After(r.between(0, outageMax))
	w.logf("cluster: broker %d thaws", i+1)
	silence(-1)
	<-time.After(r.between(0, 2*time.Second))
	n.metadata.open()
	if c.size > 1 {
		c.commit(meta.UnfenceBroker{ID: int32(i + 1), Epoch: c.epochOf(i)})
		synctest.Wait()
		n.leases.Add(1)
		n.leaseLost.Store(false)
	}
	w.awaitReplicas()
}

// delayMetadata lets one broker hear late of a change of leaders.
func (w *world) delayMetadata(r dice) {
	n := w.cluster.nodes[r.IntN(w.cluster.size)].Load()
	w.logf("cluster: broker %d gets no metadata", n.NodeID())
	n.metadata.shut()
	w.moveLeaders(r)
	<-time.After(r.between(0, 9*time.Second))
	n.metadata.open()
	w.awaitReplicas()
}

// awaitReplicas waits until every partition has a leader and all its replicas in sync.
func (w *world) awaitReplicas() {
	inSync := w.await(time.Now().Add(recoveryTime), func() string {
		for topic := range w.cluster.current().Topics() {
			for _, p := range topic.Partitions {
				if p.Leader == meta.NoLeader || len(p.ISR) < len(p.Replicas) {
					return fmt.Sprintf("%s-%d has leader %d and the ISR %v", topic.Name, p.ID, p.Leader, p.ISR)
				}
			}
		}
		return ""
	})
	if !inSync {
		w.must(errNodeDown)
	}
}

// destroy runs a change that removes records, after the ledger has read all that was acknowledged.
func (w *world) destroy(change func()) {
	w.cluster.requests.shut()
	defer w.cluster.requests.open()
	<-time.After(time.Second)
	synctest.Wait()
	w.ledger.archiveAll()
	change()
}

func (w *world) recreateTopic(r dice) {
	topic, _ := w.cluster.current().Topic(pick(r, eventsTopic, eventsTopic, bulkTopic, outputTopic))
	partitions := 1 + r.IntN(3)
	atOnce := r.chance(50)
	if r.chance(50) {
		defer w.hideAcknowledgements(r)()
	}
	w.destroy(func() {
		w.logf("cluster: %s is deleted", topic.Name)
		deleted, err := w.cluster.any().DeleteTopics(context.Background(), []meta.TopicID{topic.ID})
		w.must(err)
		w.must(deleted[0].Err)
		w.owners.deletions.Store(topic.Name, time.Now())
		if atOnce {
			w.createTopic(topic.Name, partitions)
		}
	})
	if !atOnce {
		<-time.After(r.between(0, time.Minute))
		w.createTopic(topic.Name, partitions)
	}
}

func (w *world) createTopic(name string, partitions int) {
	w.logf("cluster: %s is created with %d partitions", name, partitions)
	w.cluster.createTopic(name, partitions)
	w.ledger.addTopic(name)
}

// lowerBatchLimit runs while a request of that size is on its way. The limit leaves room for any single record.
func (n *node) lowerBatchLimit(requestBytes int) {
	c := n.cluster
	topic, exists := c.current().Topic(bulkTopic)
	limit := c.lowerLimit.Load()
	if !exists || limit == 0 || int64(requestBytes) <= limit || !c.lowerLimit.CompareAndSwap(limit, 0) {
		return
	}
	changes := []meta.ConfigChange{{Name: "max.message.bytes", Op: meta.ConfigSet, Value: fmt.Sprint(limit)}}
	errs, err := n.AlterConfigs(n.ctx, []meta.ConfigAlteration{{Scope: meta.ConfigOfTopic, Topic: topic.ID, Changes: changes}}, false)
	c.world.logf("cluster: %s gets a max.message.bytes of %d: %v %v", topic.Name, limit, errs, err) // another fault may prevent it
}

// deleteRecords does what retention does.
func (w *world) deleteRecords(r dice) {
	w.destroy(func() {
		name := pick(r, eventsTopic, bulkTopic)
		for number, end := range w.ledger.stableEnds(name) {
			leader, topic := w.cluster.leaderOf(name, int32(number))
			start, err := leader.DeleteRecords(context.Background(), topic, int32(number), r.Int64N(end+1))
			w.must(err)
			w.logf("cluster: %s-%d now starts at %d", name, number, start)
			w.ledger.noteStart(name, number, start)
		}
	})
}

// deleteGroups removes the groups that have no members now, with their offsets.
func (w *world) deleteGroups(dice) {
	for _, name := range []string{readersGroup, pipelineGroup, queueGroup} {
		w.deleteGroup(name)
	}
}

// deleteGroup REQUIRES that all brokers run.
func (w *world) deleteGroup(name string) {
	for i := range w.cluster.size {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		deleted, err := broker.AwaitGroup[*group.Deleted](ctx, w.cluster.nodes[i].Load().StartAskGroup(name, &group.Delete{GroupID: name}))
		cancel()
		if err == nil && deleted.Err == nil {
			w.logf("cluster: group %s is deleted", name)
			w.ledger.noteLostOffsets(name)
		}
	}
}

// replaceCluster starts empty brokers at the same addresses.
func (w *world) replaceCluster(r dice) {
	w.destroy(func() {
		w.logf("cluster: all brokers lose their disks")
		w.cluster.stopAll()
		w.owners.unknown.Store(true)
	})
	<-time.After(r.between(0, time.Minute))
	w.formatCluster(r, r.chance(70))
}

// formatCluster keeps the cluster's id unless newID is set, as the setting cluster-id does.
func (w *world) formatCluster(r dice, newID bool) {
	id := fmt.Sprintf("%021dw", r.Uint32())
	if !newID {
		id = w.cluster.current().ClusterID
	}
	if early := r.chance(50); !early { // else clients find the cluster before its topics
		w.cluster.requests.shut()
		defer w.cluster.requests.open()
	}
	w.cluster.format(id, 1<<24+r.Uint32N(1<<31))
	<-time.After(time.Second)
	for _, name := range topics {
		w.createTopic(name, 1+r.IntN(3))
	}
	w.awaitReplicas()
}
