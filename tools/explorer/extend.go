package main

import (
	"math/rand/v2"
	"slices"
	"time"
)

// extensions add steps to a finished history, each in a share of the histories. Each has its own random stream, so
// that a new one changes neither the other steps of a seed nor their order. Append only.
var extensions = []struct {
	percent int
	applies func(deployment) bool
	extend  func(*generator)
}{
	{15, anywhere, (*generator).transactions},
	{15, anywhere, (*generator).queue},
	{8, anywhere, (*generator).mirror},
	{4, func(d deployment) bool { return manyBrokers(d) && oneRelease(d) }, (*generator).exchange},
	{7, func(d deployment) bool { return !d.NoJournal && oneRelease(d) }, func(g *generator) { g.corrupt(journalFile) }},
	{4, func(d deployment) bool { return d.clustered() && oneRelease(d) }, func(g *generator) { g.corrupt(metadataFile) }},
	{10, func(d deployment) bool { return manyBrokers(d) && oneRelease(d) }, (*generator).spreadDamage},
	{12, func(d deployment) bool { return d.Brokers >= 3 && oneRelease(d) && len(d.Late) == 0 }, (*generator).isolation},
	{35, twoNewDisks, (*generator).liveUnmount},
	{15, oneRelease, func(g *generator) { g.amidWork(step{Action: ResetQueue}) }},
}

func (g *generator) extend() {
	for i, e := range extensions {
		g.Rand = rand.New(rand.NewPCG(g.plan.Seed, uint64(1+i)))
		if g.chance(e.percent) && e.applies(g.plan.Deployment) {
			e.extend(g)
		}
	}
}

// after returns the positions that follow the steps with one of the actions.
func (g *generator) after(actions ...Action) (positions []int) {
	for i, s := range g.plan.Steps {
		if slices.Contains(actions, s.Action) {
			positions = append(positions, i+1)
		}
	}
	return positions
}

func (g *generator) insert(at int, steps ...step) {
	g.plan.Steps = slices.Insert(g.plan.Steps, at, steps...)
}

// amidWork inserts steps where clients are active anyway.
func (g *generator) amidWork(steps ...step) { g.insert(oneOf(g, g.after(Write, Read)...), steps...) }

func (g *generator) transactions() {
	for range 2 + g.IntN(3) {
		steps := []step{{Action: Write, What: oneOf(g, aborted, aborted, abandoned)}, {Action: Write, What: transaction}, {Action: Read, What: readCommitted}}
		g.amidWork(steps[:1+g.IntN(len(steps))]...)
	}
}

// queue has fewer steps than deliveryLimit, because each can count as a failed attempt.
func (g *generator) queue() {
	for range 2 + g.IntN(3) {
		g.amidWork(step{Action: TakeJobs, Pick: g.IntN(4)})
	}
}

// mirror may write to the source after a promotion, so that a repeated one has to fail.
func (g *generator) mirror() {
	t := Topic{Name: g.name("topic"), Partitions: oneOf[int32](g, 1, 3), Factor: -1, Rolling: g.chance(60), Mirrored: true}
	g.plan.Topics = append(g.plan.Topics, t)
	feed := step{Action: WriteSource, Topic: t.Name}
	g.insert(g.after(Write)[0], feed, step{Action: Mirror, Topic: t.Name})
	for range 1 + g.IntN(3) {
		promote := step{Action: Promote, Topic: t.Name}
		if g.chance(50) { // the command watches the source for a second, and then changes the metadata
			promote.Duration = time.Duration(100+g.IntN(40)) * 10 * time.Millisecond
		}
		created := g.after(Mirror)[0]
		at := oneOf(g, slices.DeleteFunc(g.after(Mirror, Write, Start, Settle), func(at int) bool { return at < created })...)
		g.insert(at, oneOf(g, []step{feed}, []step{feed}, []step{feed, promote}, []step{promote})...)
	}
}

func (g *generator) exchange() {
	d := g.plan.Deployment
	one := oneOf(g, d.brokers()...)
	g.amidWork(step{Action: Exchange, Nodes: []int32{one, oneOf(g, without(d.brokers(), []int32{one})...)}, Disk: oneOf(g, append(d.disks(one), "")...)})
}

// corrupt flips a bit in a file that a node reads at startup. It uses an outage that the history has, if there is one.
func (g *generator) corrupt(file string) {
	if !g.plan.has(Kill) {
		g.add(step{Action: Kill, Nodes: g.targets()})
	}
	at := oneOf(g, g.after(Kill)...)
	nodes := g.subset(g.plan.Steps[at-1].Nodes)
	if g.chance(70) {
		nodes = nodes[:1]
	}
	g.insert(at, step{Action: Flip, What: file, Nodes: nodes, Pick: g.IntN(64)})
}

// spreadDamage leaves every replica damaged, and usually every record intact on one of them.
func (g *generator) spreadDamage() {
	flip := step{Action: Flip, What: oneOf(g, oldestSegment, newestSegment), Nodes: g.plan.Deployment.brokers(), Topic: g.plan.Topics[0].Name,
		Pick: g.IntN(8), Whole: g.chance(50), Spread: true}
	if g.chance(50) {
		g.amidWork(flip, step{Action: Read})
		return
	}
	g.amidWork(step{Action: oneOf(g, Kill, Stop), Nodes: flip.Nodes}, flip, step{Action: Start, Nodes: flip.Nodes}, step{Action: Settle})
}

// isolation often comes first, because it checks the producers only if nothing else is wrong.
func (g *generator) isolation() {
	steps := []step{{Action: Isolate, Nodes: g.broker(), What: oneOf(g, bothWays, bothWays, outbound, inbound)}, {Action: Write, What: oneOf(g, acksOne, idempotent)}}
	if g.chance(70) {
		steps = append(steps, step{Action: Reconnect})
	}
	g.insert(oneOf(g, g.after(Write)[0], oneOf(g, g.after(Write, Read)...)), steps...)
}

// liveUnmount takes a disk from a running broker, and usually gives it back after more work.
func (g *generator) liveUnmount() {
	unmount := step{Action: Unmount, Nodes: g.broker(), Disk: "b", Live: true}
	if g.plan.Deployment.MetadataDir {
		unmount.Disk = g.logDisk()
	}
	at := oneOf(g, g.after(Write, Read)...)
	g.insert(at, unmount, step{Action: oneOf(g, Settle, Read)}, step{Action: Write, What: oneOf(g, acksOne, idempotent)})
	if mount := unmount; g.chance(80) {
		mount.Action = Mount
		g.insert(oneOf(g, slices.DeleteFunc(g.after(Write, Read), func(later int) bool { return later < at+3 })...), mount)
	}
}
