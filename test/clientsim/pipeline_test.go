package clientsim

import (
	"context"
	"errors"
	"slices"
	"time"

	"ringlog/client"
	"ringlog/internal/base/pacing"
)

const pipelineGroup = "pipeline"

// pipeline copies most records of eventsTopic to outputTopic in a transaction. Whatever it does with its producer and its
// consumer, each of those must get an output, and only one.
type pipeline struct {
	*actor
	id  string
	out *sender
	in  *receiver
	// batch has the inputs whose outputs are in the open transaction.
	batch       []delivery
	lastMistake string
	erred       bool // since it last replaced both objects
	// paired says that the consumer has ended a transaction with id, so that the client also guards its own commits.
	paired bool
	// unresolved says that a commit has failed, and the program has neither aborted nor closed anything since.
	unresolved bool
}

func isFilteredOut(input *send) bool { return input.id%4 == 0 }

func pipelineRole(p *process, name string) role {
	l := &p.world.ledger
	p.world.goals.add(consuming, func() (missing string) {
		l.locked(func() {
			outputs := l.countOutputs(true)
			if record := l.firstMissing(eventsTopic, func(_ *partitionLog, s *stored) bool { return outputs[s.send] > 0 || isFilteredOut(s.send) }); record != "" {
				missing = "the pipeline has no output for " + record
			}
		})
		return missing
	})
	l.locked(func() {
		l.checks = append(l.checks, func() {
			outputs := l.countOutputs(true)
			for _, log := range l.live[eventsTopic] {
				l.checkNoInputSkipped(log, outputs)
			}
			for input, count := range l.countOutputs(false) {
				if count > 1 && !l.lostOffsets[pipelineGroup] {
					l.world.failf("repeated", "the pipeline has %d outputs for record %d", count, input.id)
				}
			}
		})
	})
	return func(a *actor) {
		x := &pipeline{actor: a, id: name}
		for x.open() {
			x.step()
		}
		x.release(x.closeBoth)
	}
}

// checkNoInputSkipped REQUIRES the lock.
func (l *ledger) checkNoInputSkipped(log *partitionLog, outputs map[*send]int) {
	var without *stored
	for _, s := range log.records {
		switch {
		case s.visibility != visible || s.offset < log.start || isFilteredOut(s.send):
		case outputs[s.send] == 0:
			without = s
		case without != nil:
			l.world.failf("skipped input", "the pipeline has committed past record %d at offset %d of %v, which has no output", without.id, without.offset, log.TopicPartition)
		}
	}
}

// countOutputs counts the outputs of each input for which isCommitted is true. REQUIRES: the lock.
func (l *ledger) countOutputs(ifUnknown bool) map[*send]int {
	counts := map[*send]int{}
	for _, s := range l.sends {
		if s.input != nil && slices.ContainsFunc(s.places, func(at place) bool { return l.isCommitted(at, ifUnknown) }) {
			counts[s.input]++
		}
	}
	return counts
}

// open creates what is missing, and reports whether the actor goes on.
func (x *pipeline) open() bool {
	if x.out == nil {
		config := x.producerConfig()
		config.TransactionalID, config.BufferBytes = x.id, 0
		x.out = x.newSender(config)
	}
	if x.in == nil {
		config := x.consumerConfig(eventsTopic)
		config.Group, config.ManualCommit, config.MaxPollInterval = pipelineGroup, true, 30*time.Second
		x.in = x.newReceiver(config)
	}
	return x.active() && x.out != nil && x.in != nil
}

func (x *pipeline) closeBoth() {
	closers := []func(){x.closeProducer, x.closeConsumer}
	if x.dice.chance(50) {
		slices.Reverse(closers)
	}
	for _, closeOne := range closers {
		closeOne()
	}
	x.batch, x.erred = nil, false
}

// errs is that of the actor, and remembers a mistake.
func (x *pipeline) errs() bool {
	errs := x.actor.errs()
	x.erred = x.erred || errs
	return errs
}

func (x *pipeline) closeProducer() {
	if x.out != nil {
		x.out.close()
		x.out, x.unresolved = nil, false
	}
}

func (x *pipeline) closeConsumer() {
	if x.in != nil {
		x.in.close()
		x.in, x.paired, x.unresolved = nil, false, false
	}
}

func (x *pipeline) step() {
	inputs, err := x.in.poll()
	if len(inputs) > 0 && x.unresolved && x.active() {
		x.world.failf("wrong result", "Poll of %s returned records after a failed commit", x.in.name)
	}
	switch {
	case errors.Is(err, client.ErrTransactionState):
		x.startOver(err)
		return
	case err != nil && len(x.batch) == 0:
		return
	}
	if err := x.copy(inputs); err != nil && !x.errs() {
		x.startOver(err)
		return
	}
	errs := x.errs() || x.careless > 0 && hasOutput(inputs) && x.dice.chance(x.temptation()) && !x.world.calm.Load()
	if errs && !x.makeMistake() {
		return
	}
	if len(x.batch) > 0 && x.dice.chance(40) {
		return // the transaction gets more inputs
	}
	if err := x.commit(); err != nil && !x.errs() {
		x.startOver(err)
	}
}

// temptation is the percentage of inputs after which a careless program errs. Until its next commit it tends to repeat a mistake.
func (x *pipeline) temptation() int {
	if x.lastMistake != "" {
		return 70
	}
	return 40
}

func (x *pipeline) commit() error {
	x.lastMistake = ""
	err := x.out.commit(x.in.consumer)
	x.unresolved = err != nil
	if err == nil {
		x.batch, x.paired = nil, true
	}
	return err
}

func hasOutput(inputs []delivery) bool {
	return slices.ContainsFunc(inputs, func(d delivery) bool { return !isFilteredOut(d.send) })
}

func (x *pipeline) copy(inputs []delivery) (err error) {
	x.batch = append(x.batch, inputs...)
	for _, input := range inputs {
		if isFilteredOut(input.send) {
			continue
		}
		output := x.out.newSend(outputTopic, 10)
		output.input = input.send
		err = errors.Join(err, x.out.produce(output, pick(x.dice, withFlush, withFlush, withCallback)))
	}
	return err
}

// startOver handles an error as the manual says: it aborts with the consumer, and replaces both if that fails.
func (x *pipeline) startOver(cause error) {
	// As the manual says, a neighbor's abort can fail the first commit of a consumer with a transactional id.
	if errors.Is(cause, client.ErrTransactionState) && !x.erred && x.paired && x.world.routine && x.active() {
		x.world.failf("needless error", "%s has made no mistake, and got %v", x.name, cause)
	}
	x.rewind()
	if !isAny(cause, context.DeadlineExceeded, client.ErrFenced, client.ErrTransactionState) {
		pacing.Sleep(x.ctx, time.Second)
	}
}

// rewind reports whether the transaction was aborted.
func (x *pipeline) rewind() bool {
	usable, committed := x.out.abort(x.in.consumer)
	x.batch, x.paired, x.unresolved = nil, true, false
	if !usable {
		x.closeBoth()
	}
	return usable && !committed
}

var pipelineMistakes = []string{
	"aborts alone", "aborts alone", "closes its producer", "closes its producer", "drops its producer", "drops its producer",
	"gives up a commit", "gives up a commit", "gives up a commit", "commits what it has aborted", "replaces its consumer", "dawdles",
	"seeks past the end",
}

// makeMistake mostly loses the open transaction without telling the consumer. It reports whether the program commits next.
func (x *pipeline) makeMistake() bool {
	lost, mistake := x.batch, pick(x.dice, pipelineMistakes...)
	if x.lastMistake != "" && x.dice.chance(80) {
		mistake = x.lastMistake
	}
	x.lastMistake = mistake
	x.world.logf("%s %s", x.name, mistake)
	x.erred = true
	switch mistake {
	case "aborts alone":
		if usable, committed := x.out.abort(); !usable || committed {
			x.closeBoth()
			return false
		}
	case "closes its producer":
		x.hurry = pick(x.dice, 0, time.Microsecond, time.Microsecond) // which is too short to abort
		x.closeProducer()
	case "drops its producer":
		x.abandon(x.out.close)
		x.out, x.unresolved = nil, false
	case "gives up a commit":
		x.giveUpCommit()
		return false
	case "commits what it has aborted":
		offsets := x.in.consumer.Offsets()
		if x.rewind() && hasOutput(lost) {
			x.commitOutside("CommitOffsets", func(ctx context.Context) error { return x.in.consumer.CommitOffsets(ctx, offsets) })
		}
		return false
	case "replaces its consumer": // the transaction keeps the outputs, and the group reads their inputs again
		x.batch = nil
		x.closeConsumer()
		return false
	case "seeks past the end": // which the commit must reject; the next Poll would begin again at the start
		if len(lost) > 0 && x.in.seek(lost[0].TopicPartition, client.AtOffset(pastTheEnd)) == nil {
			_ = x.commit()
		}
		x.closeBoth()
		return false
	case "dawdles":
		x.think(2 * time.Minute)
		return true
	}
	x.batch = nil
	return x.goOnWithout(lost)
}

// goOnWithout follows the loss of the output for some inputs. It reports whether the program commits next.
func (x *pipeline) goOnWithout(lost []delivery) bool {
	paired := x.paired
	if paired && hasOutput(lost) && x.dice.chance(25) {
		x.commitOutside("Commit", x.in.consumer.Commit)
		return false
	}
	if x.out == nil && x.dice.chance(50) {
		x.id, x.paired = x.nextName(), false // as a program does that draws its transactional id
	}
	if !x.open() || x.dice.chance(60) {
		return false
	}
	if paired && len(lost) > 0 && x.dice.chance(50) {
		lost = lost[1:]
	}
	x.world.logf("%s repeats the output of %d records", x.name, len(lost))
	_ = x.copy(lost) // a failure also fails the commit
	return true
}

// giveUpCommit leaves the consumer with a transaction that may have been committed, and often replaces it, or the only
// producer that could tell.
func (x *pipeline) giveUpCommit() {
	x.out.interrupts = x.dice.chance(70)
	if !x.out.interrupts {
		x.hurry = x.roundTrips(4)
	}
	switch failed, choice := x.commit() != nil, x.dice.IntN(100); {
	case failed && choice < 60:
		x.batch, x.hurry = nil, time.Microsecond
		x.closeProducer()
	case failed && choice < 85:
		x.batch = nil
		x.closeConsumer()
	}
}

// commitOutside commits inputs that have no output, which must fail. The next consumer begins at the group's offsets.
func (x *pipeline) commitOutside(what string, commit func(context.Context) error) {
	err := x.call(what, x.config.RetryTimeout, commit)
	if !errors.Is(err, client.ErrTransactionState) && !x.world.routine { // offsets of other partitions may still be on their way
		x.world.ledger.noteLostOffsets(pipelineGroup)
	}
	x.closeConsumer()
}
