package main

// The grammar draws from these dimensions:
//
//   - Deployment: standalone, a cluster of one, or 3 to 5 brokers; 0, 1 or 3 dedicated controllers; one or two disks,
//     and one for the metadata; 1, 2 or 8 shards; no journal; brokers that start late; the previous release on some
//     nodes.
//   - Workload: acks=1, acks=all, idempotent and transactional writes; relaxed, compacted and tiered topics; bulk
//     creation; group offsets; creation and deletion of topics, users and ACLs; aborted and abandoned transactions with
//     read-committed reads; a queue whose worker leaves jobs unfinished, and its reset to the end; a mirror of a
//     healthy cluster of one.
//   - Process: kill, stop, freeze, slow down, start in any order; another clock, setting or release.
//   - Storage: snapshot and restore, wipe, unmount and mount, also under a running broker; swap a node's disks; start
//     two brokers on each other's disks; treat disks as full; remove a file; flip a bit in a log, in another batch of
//     each replica, or in a checkpoint, journal or metadata.db.
//   - Network: cut a node from one node, the brokers, the controllers or all, in one direction or both.
//   - Commands: elect, elect --unclean, drain, move, balance, decommission, recover, finalize, trim and mirror promote,
//     each also killed and repeated; reassignment.
//
// Some of these are extensions (extend.go), each of which is added to 4 to 35% of the finished histories: aborted
// transactions, the queue, its reset, the mirror, exchanged disks, bit flips in journals, metadata.db and all replicas,
// an isolated broker, and a disk that is unmounted while in use.
//
// Sessions time out after 1.5 s. If the seed is a multiple of three, nodes of the current release use 2.25 s, and fence
// silent leaders after 1.5 s.

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const eventsMin, eventsMax = 3, 8

// production is one rule of the grammar: a kind of event, where it applies, and the steps that it expands to.
type production struct {
	weight  int
	applies func(deployment) bool
	expand  func(*generator)
}

func anywhere(deployment) bool       { return true }
func twoDisks(d deployment) bool     { return d.Disks > 1 }
func manyBrokers(d deployment) bool  { return d.Brokers > 1 }
func spareBroker(d deployment) bool  { return d.Brokers > 3 }
func mixedRelease(d deployment) bool { return len(d.Previous) > 0 }

// oneRelease is for the events that the previous release is known to mishandle.
func oneRelease(d deployment) bool  { return !mixedRelease(d) }
func twoNewDisks(d deployment) bool { return twoDisks(d) && oneRelease(d) }

var grammar = []production{
	{10, anywhere, func(g *generator) { g.halt(Kill, g.targets()) }},
	{6, anywhere, func(g *generator) { g.halt(Stop, g.targets()) }},
	{4, deployment.clustered, func(g *generator) { g.impair(Freeze) }},
	{3, manyBrokers, func(g *generator) { g.impair(Slow) }},
	{7, oneRelease, (*generator).clock},
	{4, oneRelease, (*generator).setting},
	{26, oneRelease, (*generator).restore},
	{5, oneRelease, func(g *generator) { g.offline(step{Action: Wipe, Nodes: g.targets(), Disk: g.disk()}) }},
	{2, oneRelease, func(g *generator) { g.offline(step{Action: Unmount, Nodes: g.targets(), Disk: g.disk()}) }},
	{26, twoNewDisks, func(g *generator) { g.offline(step{Action: Unmount, Nodes: g.broker(), Disk: g.otherDisk()}) }},
	{2, twoDisks, func(g *generator) { g.offline(step{Action: Swap, Nodes: g.broker()}) }},
	{7, oneRelease, func(g *generator) {
		g.damage(Remove, oldestSegment, oldestSegment, oldestSegment, newestSegment, indexFile, manifestFile, logDirectory, checkpoint, journalFile, metadataFile)
	}},
	{10, oneRelease, func(g *generator) {
		g.damage(Flip, oldestSegment, oldestSegment, oldestSegment, newestSegment, newestSegment, indexFile, manifestFile, checkpoint)
	}},
	{5, deployment.clustered, (*generator).cut},
	{3, manyBrokers, func(g *generator) { g.command(step{Action: Elect}) }},
	{2, manyBrokers, func(g *generator) { g.command(step{Action: ElectUnclean, Topic: g.topic()}) }},
	{26, twoDisks, (*generator).drain},
	{10, twoDisks, func(g *generator) {
		g.command(step{Action: Move, Nodes: g.broker(), Disk: g.otherDisk(), Topic: g.topic()})
	}},
	{3, manyBrokers, func(g *generator) { g.add(step{Action: Reassign, Topic: g.topic(), Pick: g.IntN(8)}) }},
	{1, manyBrokers, func(g *generator) { g.command(step{Action: Balance}) }},
	{8, spareBroker, func(g *generator) { g.command(step{Action: Decommission, Nodes: g.broker()}) }},
	{2, deployment.clustered, (*generator).recover},
	{1, anywhere, func(g *generator) { g.command(step{Action: Trim, Topic: g.topic(), Pick: g.IntN(8)}) }},
	{3, func(d deployment) bool { return manyBrokers(d) && oneRelease(d) }, func(g *generator) { g.createTopic(bulkPartitions); g.write() }},
	{25, mixedRelease, func(g *generator) { g.offline(step{Action: Upgrade, Nodes: g.targets()}) }},
	{15, mixedRelease, (*generator).finalize},
}

// bulkPartitions exceeds what a broker creates for one metadata image.
const bulkPartitions = 400

// generator tracks just enough state to draw steps that are likely to have an effect.
type generator struct {
	*rand.Rand
	plan Plan
	// suspect is the broker that most single-node events hit, so that they combine. suspectDisk does the same for disks.
	suspect     int32
	suspectDisk int
	// The next five are this history's habits, in percent.
	wide, outages, hasty, lingering, interrupted int
	writes                                       []string
	commits, changes                             bool

	down          []int32
	undo          []step // what ends the faults that are in effect
	granted       []string
	names, drains int
}

// Generate composes the history of a seed. It is pure. With mixed, some histories have nodes of the previous release.
func Generate(seed uint64, mixed bool) Plan { return generate(Plan{Seed: seed}, grammar, mixed) }

func generate(plan Plan, grammar []production, mixed bool) Plan {
	g := &generator{Rand: rand.New(rand.NewPCG(plan.Seed, 0)), plan: plan}
	deploy, extend, most := g.deploy, g.extend, eventsMax
	if plan.Routine {
		deploy, extend, most = g.deployRoutine, g.extendRoutine, routineEventsMax
	}
	deploy(mixed)
	g.suspect, g.suspectDisk = oneOf(g, g.plan.Deployment.brokers()...), g.IntN(2)
	g.wide, g.hasty, g.lingering, g.interrupted = oneOf(g, 5, 30, 70), oneOf(g, 10, 50), oneOf(g, 20, 50, 80), oneOf(g, 0, 50)
	g.outages = oneOf(g, 0, 30, 90)
	g.writes = oneOf(g, []string{idempotent}, []string{acksOne, idempotent}, []string{acksOne, idempotent}, []string{acksOne, acksAll}, []string{acksOne}, []string{acksOne, idempotent, transaction})
	g.commits, g.changes, g.plan.Discard = g.chance(35), g.chance(50), g.chance(30)
	for range 1 + g.IntN(2) {
		g.createTopic(oneOf[int32](g, 1, 3, 3))
	}
	g.work()
	g.work()
	enabled := g.swarm(grammar)
	for range eventsMin + g.IntN(most-eventsMin+1) {
		oneOf(g, enabled...).expand(g)
		g.interlude()
		for len(g.down)+len(g.undo) > 0 && !g.chance(g.lingering) {
			g.relieve()
			g.interlude()
		}
	}
	for len(g.down) > 0 && g.chance(75) {
		g.relieve()
		g.interlude()
	}
	extend()
	return g.plan
}

func oneOf[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func (g *generator) add(s step) { g.plan.Steps = append(g.plan.Steps, s) }

func (g *generator) name(prefix string) string {
	g.names++
	return fmt.Sprint(prefix, g.names)
}

// subset returns at least one of the ids, in random order.
func (g *generator) subset(ids []int32) []int32 {
	ids = slices.Clone(ids)
	g.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids[:1+g.IntN(len(ids))]
}

func (g *generator) deploy(mixed bool) {
	d := deployment{Brokers: oneOf(g, 1, 1, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5), Disks: 1, Shards: oneOf(g, 1, 1, 1, 1, 1, 1, 1, 2, 2, 8), NoJournal: g.chance(20), Rebalance: g.chance(40)}
	if d.Brokers > 1 && g.chance(45) {
		d.Controllers = oneOf(g, 1, 1, 3)
	}
	if g.chance(25) || d.Brokers == 1 && g.chance(70) {
		d.Disks, d.MetadataDir = 2, g.chance(50)
	}
	if d.Controllers > 0 && g.chance(15) {
		d.Late = g.subset(d.brokers()[1:])
	}
	// The draws do not depend on mixed, so that the other histories keep their seeds.
	if previous := g.subset(d.nodes()); g.chance(12) && mixed {
		d.Previous, d.Late = previous, nil
		// Dedicated controllers found the cluster, and the previous release cannot join at a higher feature level.
		if d.Controllers > 0 && len(without(previous, d.brokers())) == 0 {
			d.Previous = append(previous, d.controllers()[0])
		}
	}
	d.Standalone = d.Brokers == 1 && g.plan.Seed%2 == 1
	g.plan.Deployment, g.down = d, slices.Clone(d.Late)
}

// swarm enables a few kinds of event. A history with few kinds repeats and combines them.
func (g *generator) swarm(grammar []production) (enabled []production) {
	var urn []int
	for i, p := range grammar {
		if p.applies(g.plan.Deployment) {
			urn = append(urn, slices.Repeat([]int{i}, p.weight)...)
		}
	}
	for range 2 + g.IntN(3) {
		drawn := oneOf(g, urn...)
		enabled = append(enabled, grammar[drawn])
		urn = slices.DeleteFunc(urn, func(i int) bool { return i == drawn })
	}
	return enabled
}

func (g *generator) broker() []int32 {
	if g.chance(70) {
		return []int32{g.suspect}
	}
	return []int32{oneOf(g, g.plan.Deployment.brokers()...)}
}

// targets picks one, several or all nodes.
func (g *generator) targets() []int32 {
	d := g.plan.Deployment
	switch {
	case g.chance(g.wide) && d.Controllers > 0:
		return oneOf(g, d.brokers(), d.brokers(), d.controllers(), d.nodes(), g.subset(d.nodes()))
	case g.chance(g.wide) && d.Controllers == 0:
		return oneOf(g, d.nodes(), g.subset(d.nodes()))
	case d.Controllers > 0 && g.chance(15):
		return []int32{oneOf(g, d.controllers()...)}
	}
	return g.broker()
}

// logDisk mostly picks the suspect disk of two, and otherDisk mostly the other.
func (g *generator) logDisk() string { return g.diskNear(g.suspectDisk) }

func (g *generator) otherDisk() string { return g.diskNear(1 - g.suspectDisk) }

func (g *generator) diskNear(usual int) string {
	disks := g.plan.Deployment.logDisks()
	if g.chance(70) {
		return disks[usual]
	}
	return oneOf(g, disks...)
}

// disk picks one disk or all.
func (g *generator) disk() string {
	if g.plan.Deployment.Disks == 1 || g.chance(25) {
		return ""
	}
	return oneOf(g, g.logDisk(), g.logDisk(), oneOf(g, g.plan.Deployment.disks(1)...))
}

func (g *generator) topic() string { return oneOf(g, g.plan.Topics...).Name }

func (g *generator) createTopic(partitions int32) {
	t := Topic{Name: g.name("topic"), Partitions: partitions, Factor: -1, Relaxed: g.chance(35), Rolling: g.chance(60), Large: g.chance(10)}
	if g.plan.Deployment.Brokers > 1 && g.chance(15) {
		t.Factor = oneOf[int16](g, 1, 2, 3)
	}
	if t.Compacted = g.chance(20); !t.Compacted && (g.chance(10) || g.plan.Routine && g.chance(15)) {
		t.Tiered, t.Rolling = true, true
	}
	g.plan.Topics = append(g.plan.Topics, t)
	g.add(step{Action: CreateTopic, Topic: t.Name})
}

// write lets one of the history's producers write, or all of them.
func (g *generator) write() {
	one, all := oneOf(g, g.writes...), len(g.down) > 0 || g.chance(20)
	for _, mode := range g.writes {
		if all || mode == one {
			g.add(step{Action: Write, What: mode})
		}
	}
}

// work adds client activity. It often ends with an acknowledgement, which the next event then follows at once.
func (g *generator) work() {
	if g.changes && g.chance(50) {
		g.change()
	}
	g.write()
	if g.commits && g.chance(60) {
		g.add(step{Action: Commit})
	}
	if !g.chance(g.hasty) {
		g.add(step{Action: Read})
	}
}

func (g *generator) change() {
	switch draw := g.IntN(10); {
	case draw < 3:
		g.createTopic(1)
	case draw < 4 && len(g.plan.Topics) > 1:
		g.add(step{Action: DeleteTopic, Topic: oneOf(g, g.plan.Topics[1:]...).Name})
	case draw < 6:
		g.add(step{Action: Deny, What: g.name(denyPrefix)})
	case len(g.granted) > 0:
		g.add(step{Action: Revoke, What: g.granted[0]})
		g.granted = g.granted[1:]
	default:
		g.granted = append(g.granted, g.name(oneOf(g, userPrefix, allowPrefix)))
		g.add(step{Action: Grant, What: g.granted[0]})
	}
}

// interlude separates two events. Without one, the second hits the recovery from the first.
func (g *generator) interlude() {
	if g.chance(g.hasty) {
		if g.chance(40) {
			g.add(step{Action: Wait, Duration: time.Duration(1+g.IntN(30)) * 10 * time.Millisecond})
		}
		return
	}
	if !slices.ContainsFunc(g.plan.Deployment.brokers(), func(id int32) bool { return !slices.Contains(g.down, id) }) {
		return
	}
	g.add(step{Action: Settle})
	if g.chance(4) { // long enough for a checkpoint
		g.add(step{Action: Wait, Duration: 6 * time.Second})
	}
	if g.chance(80) || len(g.down) > 0 {
		g.work()
	}
}

func (g *generator) halt(how Action, nodes []int32) {
	if nodes = without(nodes, g.down); len(nodes) > 0 {
		g.add(step{Action: how, Nodes: nodes})
		g.down = append(g.down, nodes...)
	}
}

func (g *generator) start(nodes []int32) {
	g.add(step{Action: Start, Nodes: nodes})
	g.down = without(g.down, nodes)
}

func (g *generator) startAll() {
	if len(g.down) > 0 {
		g.start(slices.Clone(g.down))
	}
	g.add(step{Action: Settle})
}

func without(ids, excluded []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(excluded, id) })
}

// relieve starts some nodes or ends a fault.
func (g *generator) relieve() {
	if len(g.down) > 0 && (len(g.undo) == 0 || g.chance(70)) {
		g.start(g.subset(g.down))
		return
	}
	step := g.undo[0]
	if g.undo = g.undo[1:]; step.Action == Mount {
		g.offline(step)
	} else {
		g.add(step)
	}
}

// offline adds a step that needs its nodes stopped. The outage may take other nodes down too, which return later.
func (g *generator) offline(s step) {
	how := oneOf(g, Kill, Kill, Stop)
	if d := g.plan.Deployment; g.chance(g.outages) {
		g.halt(how, oneOf(g, d.brokers(), d.brokers(), d.nodes()))
	}
	g.halt(how, s.Nodes)
	g.add(s)
	if s.Action == Unmount {
		g.undo = append(g.undo, step{Action: Mount, Nodes: s.Nodes, Disk: s.Disk})
	}
	if g.chance(60) {
		g.start(s.Nodes)
	}
}

func (g *generator) impair(how Action) {
	nodes := oneOf(g, g.broker(), g.targets())
	g.add(step{Action: how, Nodes: nodes})
	g.undo = append(g.undo, step{Action: Thaw, Nodes: nodes})
}

func (g *generator) clock() {
	const day = 24 * time.Hour
	s := step{Action: Clock, Nodes: oneOf(g, g.broker(), g.broker(), g.targets()), Duration: oneOf(g, 8*day, 8*day, 400*day, -8*day, 2*time.Hour)}
	if g.chance(50) {
		g.offline(s)
	} else {
		g.add(s)
	}
}

func (g *generator) setting() {
	g.offline(step{Action: Setting, Nodes: g.broker(), What: oneOf(g, "log.retention.ms=1ms", "log.retention.ms=1ms", "log.retention.bytes=1", "shards=4",
		"ringlog.journal.bytes=0", "log.flush.interval.messages=1000", "min.insync.replicas=1", fullDisk)})
}

// restore also inserts the snapshot, at any point before the latest write.
func (g *generator) restore() {
	s := step{Action: Snapshot, Nodes: g.targets(), Disk: g.disk(), What: g.name("snapshot")}
	latest := len(g.plan.Steps) - 1
	for g.plan.Steps[latest].Action != Write {
		latest--
	}
	g.plan.Steps = slices.Insert(g.plan.Steps, 1+g.IntN(latest), s)
	s.Action = Restore
	g.offline(s)
}

func (g *generator) damage(how Action, files ...string) {
	s := step{Action: how, Nodes: g.targets(), What: oneOf(g, files...), Topic: g.topic(), Pick: g.IntN(8), Whole: g.chance(50)}
	if how == Flip && g.chance(50) {
		g.add(s)
	} else {
		g.offline(s)
	}
}

// The values of Step.What for Cut.
const bothWays, outbound, inbound = "both-ways", "outbound", "inbound"

func (g *generator) cut() {
	d := g.plan.Deployment
	nodes := oneOf(g, g.broker(), []int32{oneOf(g, d.nodes()...)})
	others := without(d.nodes(), nodes)
	to := oneOf(g, others, g.subset(others)[:1], without(others, d.controllers()), without(others, d.brokers()))
	if len(to) == 0 {
		to = others
	}
	g.add(step{Action: Cut, Nodes: nodes, To: to, What: oneOf(g, bothWays, bothWays, outbound, inbound)})
	g.undo = append(g.undo, step{Action: Reconnect})
}

// command usually waits for the nodes, because few commands get far without them.
func (g *generator) command(s step) {
	if len(g.down) > 0 && s.Action != Recover && s.Action != ElectUnclean && s.Action != Decommission && g.chance(70) {
		g.startAll()
	}
	if g.chance(g.interrupted) {
		s.Duration = time.Duration(10+g.IntN(90)) * time.Millisecond
	}
	g.add(s)
}

// drain usually turns to the disk that the previous one filled.
func (g *generator) drain() {
	g.command(step{Action: Drain, Nodes: g.broker(), Disk: g.diskNear((g.suspectDisk + g.drains) % 2)})
	g.drains++
}

func (g *generator) recover() {
	g.halt(oneOf(g, Kill, Stop), g.plan.Deployment.nodes())
	g.command(step{Action: Recover})
	g.start(g.plan.Deployment.nodes())
}

func (g *generator) finalize() {
	if g.chance(70) {
		g.offline(step{Action: Upgrade, Nodes: g.plan.Deployment.Previous, What: forwardOnly})
		g.add(step{Action: Settle})
	}
	g.command(step{Action: Finalize})
}
