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
	applies func(Deployment) bool
	extend  func(*generator)
}{
	{15, anywhere, (*generator).transactions},
	{15, anywhere, (*generator).queue},
	{8, anywhere, (*generator).mirror},
	{4, func(d Deployment) bool { return manyBrokers(d) && oneRelease(d) }, (*generator).exchange},
	{7, func(d Deployment) bool { return !d.NoJournal && oneRelease(d) }, func(g *generator) { g.corrupt(journalFile) }},
	{4, func(d Deployment) bool { return d.clustered() && oneRelease(d) }, func(g *generator) { g.corrupt(metadataFile) }},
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

func (g *generator) insert(at int, steps ...Step) {
	g.plan.Steps = slices.Insert(g.plan.Steps, at, steps...)
}

// amidWork inserts steps where clients are active anyway.
func (g *generator) amidWork(steps ...Step) { g.insert(oneOf(g, g.after(Write, Read)...), steps...) }

func (g *generator) transactions() {
	for range 2 + g.IntN(3) {
		steps := []Step{{Action: Write, What: oneOf(g, aborted, aborted, abandoned)}, {Action: Write, What: transaction}, {Action: Read, What: readCommitted}}
		g.amidWork(steps[:1+g.IntN(len(steps))]...)
	}
}

// queue has fewer steps than deliveryLimit, because each can count as a failed attempt.
func (g *generator) queue() {
	for range 2 + g.IntN(3) {
		g.amidWork(Step{Action: TakeJobs, Pick: g.IntN(4)})
	}
}

// mirror may write to the source after a promotion, so that a repeated one has to fail.
func (g *generator) mirror() {
	t := Topic{Name: g.name("topic"), Partitions: oneOf[int32](g, 1, 3), Factor: -1, Rolling: g.chance(60), Mirrored: true}
	g.plan.Topics = append(g.plan.Topics, t)
	feed := Step{Action: WriteSource, Topic: t.Name}
	g.insert(g.after(Write)[0], feed, Step{Action: Mirror, Topic: t.Name})
	for range 1 + g.IntN(3) {
		promote := Step{Action: Promote, Topic: t.Name}
		if g.chance(50) { // the command watches the source for a second, and then changes the metadata
			promote.Duration = time.Duration(100+g.IntN(40)) * 10 * time.Millisecond
		}
		created := g.after(Mirror)[0]
		at := oneOf(g, slices.DeleteFunc(g.after(Mirror, Write, Start, Settle), func(at int) bool { return at < created })...)
		g.insert(at, oneOf(g, []Step{feed}, []Step{feed}, []Step{feed, promote}, []Step{promote})...)
	}
}

func (g *generator) exchange() {
	d := g.plan.Deployment
	one := oneOf(g, d.brokers()...)
	g.amidWork(Step{Action: Exchange, Nodes: []int32{one, oneOf(g, without(d.brokers(), []int32{one})...)}, Disk: oneOf(g, append(d.disks(one), "")...)})
}

// corrupt flips a bit in a file that a node reads at startup. It uses an outage that the history has, if there is one.
func (g *generator) corrupt(file string) {
	if !g.plan.has(Kill) {
		g.add(Step{Action: Kill, Nodes: g.targets()})
	}
	at := oneOf(g, g.after(Kill)...)
	nodes := g.subset(g.plan.Steps[at-1].Nodes)
	if g.chance(70) {
		nodes = nodes[:1]
	}
	g.insert(at, Step{Action: Flip, What: file, Nodes: nodes, Pick: g.IntN(64)})
}
