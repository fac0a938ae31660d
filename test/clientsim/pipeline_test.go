package clientsim

import (
	"context"
	"errors"
	"slices"
	"time"

	"ringlog/client"
)

const pipelineGroup = "pipeline"

// pipeline copies most records of eventsTopic to outputTopic in a transaction. Whatever it does with its producer and its
// consumer, each of those must get an output, and only one unless the pipeline itself has caused a second.
type pipeline struct {
	*actor
	id  string
	out *sender
	in  *receiver
	// batch has the inputs whose outputs are in the open transaction.
	batch []delivery
	erred bool // since it last replaced both objects
}

func isFilteredOut(input *send) bool { return input.id%4 == 0 }

func pipelineRole(p *process, name string) role {
	l := &p.world.ledger
	p.world.goals.add(consuming, func() (missing string) {
		l.locked(func() {
			outputs := l.countOutputs()
			if record := l.firstMissing(eventsTopic, func(_ *partitionLog, s *stored) bool { return outputs[s.send] > 0 || isFilteredOut(s.send) }); record != "" {
				missing = "the pipeline has no output for " + record
			}
		})
		return missing
	})
	l.locked(func() {
		l.checks = append(l.checks, func() {
			outputs := l.countOutputs()
			for _, log := range l.live[eventsTopic] {
				l.checkNoInputSkipped(log, outputs)
			}
			for input, count := range outputs {
				if count > 1 && !input.mayRepeat && !l.lostOffsets[pipelineGroup] {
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

// countOutputs counts the committed outputs of each input. REQUIRES: the lock.
func (l *ledger) countOutputs() map[*send]int {
	counts := map[*send]int{}
	for _, s := range l.sends {
		if s.input != nil && slices.ContainsFunc(s.places, l.isCommitted) {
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
		x.out = nil
	}
}

func (x *pipeline) closeConsumer() {
	if x.in != nil {
		x.in.close()
		x.in = nil
	}
}

func (x *pipeline) step() {
	inputs, err := x.in.poll()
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
	if x.errs() && !x.makeMistake() {
		return
	}
	if len(inputs) > 0 && x.dice.chance(20) {
		return // the transaction gets more inputs
	}
	if err := x.out.commit(x.in.consumer); err == nil {
		x.batch = nil
	} else if !x.errs() {
		x.startOver(err)
	}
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
	if errors.Is(cause, client.ErrTransactionState) && !x.erred && x.world.routine && x.active() {
		x.world.failf("needless error", "%s has made no mistake, and got %v", x.name, cause)
	}
	x.batch = nil
	if usable, _ := x.out.abort(x.in.consumer); !usable {
		x.closeBoth()
	}
	if !isAny(cause, context.DeadlineExceeded, client.ErrFenced, client.ErrTransactionState) {
		pause(x.ctx, time.Second)
	}
}

// makeMistake loses the open transaction without telling the consumer. It reports whether the program commits next.
func (x *pipeline) makeMistake() bool {
	lost := x.batch
	switch mistake := pick(x.dice, "aborts alone", "aborts alone", "closes its producer", "drops its producer", "replaces its consumer", "dawdles"); mistake {
	case "aborts alone":
		if usable, committed := x.out.abort(); !usable || committed {
			x.closeBoth()
			return false
		}
	case "closes its producer":
		x.closeProducer()
	case "drops its producer":
		x.world.logf("%s %s", x.name, mistake)
		x.abandon(x.out.close)
		x.out = nil
	case "replaces its consumer": // the transaction may still commit, without the offsets of its inputs
		x.allowRepeats()
		x.closeConsumer()
		return false
	case "dawdles":
		x.think(2 * time.Minute)
		return true
	}
	if x.out == nil && x.dice.chance(30) {
		x.id = x.nextName() // as a program does that draws its transactional id
	}
	x.batch = nil
	if !x.open() || x.dice.chance(50) {
		return false
	}
	x.world.logf("%s repeats the output of %d records", x.name, len(lost))
	_ = x.copy(lost) // a failure also fails the commit
	return true
}

func (x *pipeline) allowRepeats() {
	x.world.ledger.locked(func() {
		for _, input := range x.batch {
			input.mayRepeat = true
		}
	})
}
