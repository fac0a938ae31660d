package main

import (
	"fmt"
	"slices"
)

// A routine history has only the events that docs/operating/fault-model.md promises to survive without an operator. This file has
// its grammar, routine_events.go the steps that only it uses, and routine_oracle.go its additional checks.

// routineEventsMax is below eventsMax, because routine events expand to more steps.
const routineEventsMax = 5

var routineGrammar = []production{
	{8, anywhere, func(g *generator) { g.halt(Kill, g.targets()) }},
	{5, anywhere, func(g *generator) { g.halt(Stop, g.targets()) }},
	{8, anywhere, func(g *generator) { g.offline(step{Action: Reboot, Nodes: g.targets()}) }},
	{6, anywhere, (*generator).coldCopy},
	{6, anywhere, func(g *generator) { g.offline(step{Action: Readdress, Nodes: g.targets()}) }},
	{3, anywhere, func(g *generator) {
		g.offline(step{Action: Setting, Nodes: g.broker(), What: oneOf(g, "shards=1", "shards=2", "ringlog.journal.bytes=0", "ringlog.journal.bytes=2MiB")})
	}},
	{12, anywhere, (*generator).missedChanges},
	{30, spareBroker, (*generator).scale},
	{30, mixedRelease, func(g *generator) { g.offline(step{Action: Upgrade, Nodes: g.targets(), What: forwardOnly}) }},
	{10, mixedRelease, (*generator).finalize},
}

// generateRoutine is Generate for routine histories.
func generateRoutine(seed uint64, mixed bool) Plan {
	return generate(Plan{Seed: seed, Routine: true}, routineGrammar, mixed)
}

// deployRoutine starts upgrades with all nodes on the previous release, and leaves brokers to be added.
func (g *generator) deployRoutine(mixed bool) {
	g.deploy(false)
	d := &g.plan.Deployment
	d.Shards = min(d.Shards, 2)
	if spareBroker(*d) && g.chance(60) {
		d.Late = d.brokers()[3:]
	}
	if g.chance(30) && mixed {
		d.Previous = without(d.nodes(), d.Late)
	}
	g.down = slices.Clone(d.Late)
}

func (g *generator) coldCopy() {
	nodes := g.targets()
	g.halt(Stop, nodes)
	g.offline(step{Action: ColdCopy, Nodes: nodes, Disk: g.disk()})
}

// missedChanges changes topics and settings, in a cluster while a node is down.
func (g *generator) missedChanges() {
	g.startAll()
	if len(g.plan.Topics) == 1 {
		g.createTopic(1)
		g.write()
		g.work()
	}
	if d := g.plan.Deployment; d.clustered() {
		absent := d.nodes()
		if d.Controllers == 1 {
			absent = d.brokers()
		}
		g.halt(oneOf(g, Kill, Stop), []int32{oneOf(g, absent...)})
		g.add(step{Action: Settle})
	}
	for range 1 + g.IntN(3) {
		g.add(oneOf(g, g.deletion(), g.deletion(),
			step{Action: Configure, What: oneOf(g, "log.retention.ms=86400000", "message.max.bytes=2000000")},
			step{Action: Configure, Topic: g.plan.Topics[0].Name,
				What: oneOf(g, "retention.ms=3600000", "retention.bytes=1000000000", "min.insync.replicas=1", fmt.Sprint(partitionCount, "=4"))}))
	}
	g.change()
	if g.chance(15) && !g.plan.has(Churn) {
		g.add(step{Action: Churn})
	}
}

// deletion trims a topic, or deletes one other than the first.
func (g *generator) deletion() step {
	if len(g.plan.Topics) > 1 && g.chance(70) {
		return step{Action: DeleteTopic, Topic: oneOf(g, g.plan.Topics[1:]...).Name}
	}
	return step{Action: Trim, Topic: g.topic(), Pick: recordsPerWrite + g.IntN(recordsPerWrite)}
}

func (g *generator) scale() {
	g.startAll()
	g.add(oneOf(g, step{Action: Balance}, step{Action: Decommission, Nodes: g.broker()}))
}

// extendRoutine often ends with a deletion, which must also remove what the events have set aside.
func (g *generator) extendRoutine() {
	if g.chance(20) {
		g.transactions()
	}
	if g.chance(15) {
		g.queue()
	}
	if g.chance(50) {
		g.startAll()
		g.add(g.deletion())
	}
}
