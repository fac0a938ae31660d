package coord

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/debug"
	"slices"
	"time"
)

const (
	// flightsMax is how many appends of one partition are under way: while the disk flushes one, the next is being
	// filled. More would only make the batches smaller.
	flightsMax = 2
	// batchBytesMax is the size at which a partition stops stepping until its batch can be appended. A single step
	// may exceed it.
	batchBytesMax = 256 << 10
	// reloadMinMillis and reloadMaxMillis bound the pause before a log is tried again, which doubles each time.
	reloadMinMillis, reloadMaxMillis = 100, 10_000
	// routineFailuresMax is how many failures in a row a restart can explain. Their pauses add up to over two minutes.
	routineFailuresMax = 19
	// loadingPatienceMillis is how long a request waits for the log of its partition to be replayed. Most are by then: whoever asks
	// right after a start gets an answer and not an error to back off from.
	loadingPatienceMillis = 1000
)

// partitionState is where a partition is in its life; see the package comment.
type partitionState uint8

const (
	stateLoading partitionState = iota
	stateActive
	stateFailed
)

// partition is one partition of the topic that this broker leads. It belongs to its worker.
type partition struct {
	worker *worker
	id     int32
	epoch  int32
	state  partitionState

	// machine is nil unless the partition is active.
	machine          Machine
	nextMillis       int64 // machine's
	heldBytes        int64 // machine's, as it is in the sum of all
	reclaimableBytes int64 // the part of heldBytes that a Reclaimer has reported
	// open has who waits for each token that the machine has seen.
	open map[uint64]func(answer any, err error)
	// waiting are questions that the machine will see when its batch was appended, or when it is loaded.
	waiting []question
	// batch is what the machine has made since the last append; flights are the appends under
	// way, the oldest first.
	batch   batch
	flights []*flight
	landed  []*flight // for reuse; at most flightsMax
	isDirty bool

	// notices came while the machine was loading.
	notices    []any
	cancelLoad context.CancelFunc

	// unsettled counts appends of earlier machines whose end is not known; loading waits for
	// them, so that it sees all there will be.
	unsettled    int
	failures     int   // in a row
	reloadMillis int64 // when to load again, if failed
}

// batch is what is appended next.
type batch struct {
	records []Record
	bytes   int
	answers []Answer
}

// flight is an append under way, and who waits for it.
type flight struct {
	answers []Answer
	// ended says that the append has come through or failed; what came through may still wait for one before it.
	ended     bool
	abandoned bool
	// done is the callback for Log.Append. It is made once, because flights are reused.
	done func(error)
}

// newFlight returns a flight without answers.
func (p *partition) newFlight() *flight {
	if last := len(p.landed) - 1; last >= 0 {
		f := p.landed[last]
		p.landed = p.landed[:last]
		return f
	}
	f := new(flight)
	var result error
	land := func() { p.land(f, result) }
	f.done = func(err error) {
		result = err
		p.worker.inbox.post(land)
	}
	return f
}

// ask takes a question.
func (p *partition) ask(q question) {
	switch {
	case p.state == stateLoading:
		q.untilMillis = p.worker.now + loadingPatienceMillis
		p.waiting = append(p.waiting, q) // bounded by the inbox, which counts it as waiting
	case p.state == stateFailed:
		p.worker.refuse(&q, ErrUnavailable)
	case p.isFull() || len(p.waiting) > 0:
		p.waiting = append(p.waiting, q) // bounded as well
	default:
		p.step(q)
	}
}

// isFull says that the machine has made as much as can be appended at once.
func (p *partition) isFull() bool { return p.batch.bytes >= batchBytesMax }

func (p *partition) step(q question) {
	w := p.worker
	w.inbox.stepped()
	w.traffic.Requests.Add(1)
	w.tokens++
	p.open[w.tokens] = q.done
	request := Request{Token: w.tokens, Body: q.body, Full: w.NeededBytes() >= w.options.HeldBytesMax, Memory: w.memory()}
	p.call(func() { p.machine.Step(w.now, request, &w.effects) })
}

func (p *partition) tick() {
	for p.state == stateLoading && len(p.waiting) > 0 && p.waiting[0].untilMillis <= p.worker.now {
		q := p.next()
		p.worker.refuse(&q, ErrLoading)
	}
	if p.state == stateFailed && p.unsettled == 0 && p.reloadMillis <= p.worker.now {
		p.load()
	}
	if p.state == stateActive && p.nextMillis <= p.worker.now && !p.isFull() {
		p.machine.PauseExpiry(!p.worker.mayExpire)
		p.call(func() { p.machine.Tick(p.worker.now, &p.worker.effects) })
	}
}

func (p *partition) clockSet(jumpMillis int64) {
	p.reloadMillis += jumpMillis
	for i := range p.waiting {
		p.waiting[i].untilMillis += jumpMillis
	}
	if p.state == stateActive {
		p.call(func() { p.machine.ClockSet(p.worker.now, jumpMillis) })
	}
}

func (p *partition) notify(body any) {
	switch p.state {
	case stateLoading:
		p.notices = append(p.notices, body)
	case stateActive:
		p.call(func() {
			p.machine.Step(p.worker.now, Request{Body: body, Memory: p.worker.memory()}, &p.worker.effects)
		})
	case stateFailed: // the next machine is made with what holds then
	}
}

// wakesMillis is when tick has something to do.
func (p *partition) wakesMillis() int64 {
	switch {
	case p.state == stateLoading && len(p.waiting) > 0:
		return p.waiting[0].untilMillis
	case p.state == stateFailed && p.unsettled == 0:
		return p.reloadMillis
	case p.state == stateActive && !p.isFull():
		return p.nextMillis
	}
	return math.MaxInt64
}

// call runs one step of the machine and takes its effects. A fault of ours in it costs
// the machine and not the process: what it was asked may be what hits the fault.
func (p *partition) call(step func()) {
	w := p.worker
	w.effects.Reset()
	if cause := recovered(step); cause != nil {
		w.metrics.Panics.Add(1)
		p.fail(fmt.Errorf("a step panicked: %v", cause.value), "stack", cause.stack)
		return
	}
	p.nextMillis = p.machine.NextMillis()
	p.measure()
	for i := range w.effects.Events {
		w.logEvent(&w.effects.Events[i], p.id)
	}
	for i := range w.effects.Records {
		record := &w.effects.Records[i]
		p.batch.bytes += len(record.Key) + len(record.Value)
	}
	p.batch.records = append(p.batch.records, w.effects.Records...)
	p.batch.answers = append(p.batch.answers, w.effects.Answers...)
	if !p.isDirty {
		p.isDirty = true
		w.dirty = append(w.dirty, p)
	}
}

// panicCause is what a step died of.
type panicCause struct {
	value any
	stack string
}

func recovered(step func()) (cause *panicCause) {
	defer func() {
		if value := recover(); value != nil {
			cause = &panicCause{value: value, stack: string(debug.Stack())}
		}
	}()
	step()
	return nil
}

// flush appends the batch, unless enough appends are under way, and lets answers go that wait for none.
func (p *partition) flush() {
	if p.state != stateActive {
		return
	}
	if len(p.batch.records) == 0 {
		answers := p.batch.answers
		if len(p.flights) == 0 {
			p.deliver(answers)
		} else {
			last := p.flights[len(p.flights)-1]
			last.answers = append(last.answers, answers...)
		}
		clear(answers)
		p.batch.answers = answers[:0]
		return
	}
	if len(p.flights) == flightsMax {
		return // goes when one lands
	}
	w := p.worker
	f := p.newFlight()
	p.flights = append(p.flights, f)
	records := p.batch.records
	f.answers, p.batch = p.batch.answers, batch{answers: f.answers}
	w.traffic.Appends.Add(1)
	w.traffic.AppendedRecords.Add(int64(len(records)))
	w.options.Log.Append(p.id, p.epoch, records, f.done)
	clear(records)
	p.batch.records = records[:0]
	p.pump()
}

// land ends an append.
func (p *partition) land(f *flight, err error) {
	if err != nil {
		p.worker.metrics.AppendFailures.Add(1)
	}
	if f.abandoned {
		p.unsettled--
		return
	}
	f.ended = true
	if err != nil {
		p.fail(err)
		return
	}
	p.failures = 0
	for len(p.flights) > 0 && p.flights[0].ended {
		first := p.flights[0]
		p.deliver(first.answers)
		clear(first.answers)
		first.answers, first.ended = first.answers[:0], false
		p.landed = append(p.landed, first)
		p.flights = slices.Delete(p.flights, 0, 1)
	}
	p.flush()
}

// pump lets the machine see what waits, as far as there is room for what it makes.
func (p *partition) pump() {
	for len(p.waiting) > 0 && p.state == stateActive && !p.isFull() {
		p.step(p.next())
	}
}

// next takes the question that waits longest. REQUIRES: one waits.
func (p *partition) next() question {
	q := p.waiting[0]
	p.waiting[0] = question{}
	if p.waiting = p.waiting[1:]; len(p.waiting) == 0 {
		p.waiting = nil
	}
	return q
}

// deliver hands answers to who waits for them.
func (p *partition) deliver(answers []Answer) {
	for i := range answers {
		done, ok := p.open[answers[i].Token]
		if !ok { // a fault of ours that must not cost the others
			p.worker.metrics.Panics.Add(1)
			p.worker.log.Error("duplicate response to a request", "partition", p.id, "answer", fmt.Sprintf("%T", answers[i].Body))
			continue
		}
		delete(p.open, answers[i].Token)
		done(answers[i].Body, nil)
	}
}

// leadAgain begins anew under another epoch.
func (p *partition) leadAgain(epoch int32) {
	p.drop(ErrNotCoordinator)
	p.epoch, p.failures = epoch, 0
	p.state, p.reloadMillis = stateFailed, p.worker.now // tick loads it, once all appends have ended
}

// load begins to replay the log into a new machine.
func (p *partition) load() {
	w := p.worker
	p.state, p.notices = stateLoading, nil
	machine, epoch := w.options.NewMachine(p.id), p.epoch
	ctx, cancel := context.WithCancel(w.closing)
	p.cancelLoad = cancel
	w.metrics.Loading.Add(1)
	w.running.Go(func() {
		defer w.metrics.Loading.Add(-1)
		began := time.Now()
		records, err := p.replay(ctx, machine, epoch)
		took := time.Since(began)
		w.inbox.post(func() {
			if ctx.Err() == nil { // else it was for nothing
				p.loaded(machine, records, took, err)
			}
			cancel()
		})
	})
}

// replay runs on a goroutine of its own, which has the machine for itself.
func (p *partition) replay(ctx context.Context, machine Machine, epoch int32) (records int64, err error) {
	w := p.worker
	select {
	case w.loads <- struct{}{}:
		defer func() { <-w.loads }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	cause := recovered(func() {
		err = w.options.Log.Load(ctx, p.id, epoch, func(record Record) error {
			records++
			return machine.Replay(record)
		})
	})
	if cause != nil {
		w.metrics.Panics.Add(1)
		err = fmt.Errorf("replaying panicked: %v\n%s", cause.value, cause.stack)
	}
	return records, err
}

// loaded makes a replayed machine the partition's.
func (p *partition) loaded(machine Machine, records int64, took time.Duration, err error) {
	w := p.worker
	w.metrics.LoadedRecords.Add(records)
	if err != nil {
		w.metrics.LoadFailures.Add(1)
		p.fail(fmt.Errorf("loading: %w", err))
		return
	}
	w.metrics.Loads.Add(1)
	w.log.Debug("coordinator is loaded", "partition", p.id, "epoch", p.epoch, "records", records, "took", took)
	p.state, p.machine = stateActive, machine
	p.open = map[uint64]func(any, error){}
	p.call(func() { p.machine.Loaded(w.now, &w.effects) })
	notices := p.notices
	p.notices = nil
	for _, body := range notices {
		p.notify(body)
	}
	p.pump()
}

// fail throws the machine away and has the log loaded again after a pause.
func (p *partition) fail(err error, attributes ...any) {
	w := p.worker
	p.failures++
	pauseMillis := min(int64(reloadMinMillis)<<min(p.failures-1, 16), reloadMaxMillis)
	answer, waiting := err, len(p.open)+len(p.waiting)
	routine := errors.Is(err, ErrNotCoordinator) || errors.Is(err, ErrUnavailable) // see Log
	if routine && p.failures <= routineFailuresMax {
		w.log.Warn("coordinator waits for its partition and will be loaded again",
			"partition", p.id, "epoch", p.epoch, "waiting", waiting, "pause_ms", pauseMillis, "error", err)
	} else {
		w.log.Error("coordinator is not available and will be loaded again",
			append([]any{"partition", p.id, "epoch", p.epoch, "waiting", waiting, "pause_ms", pauseMillis, "error", err}, attributes...)...)
	}
	if !routine {
		answer = fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	p.drop(answer)
	p.state = stateFailed
	p.reloadMillis = w.now + pauseMillis
}

// drop gives up the machine and answers everybody who waits with err.
func (p *partition) drop(err error) {
	if p.cancelLoad != nil {
		p.cancelLoad()
		p.cancelLoad = nil
	}
	for _, f := range p.flights {
		f.abandoned = true
		if !f.ended {
			p.unsettled++
		}
	}
	tokens := make([]uint64, 0, len(p.open))
	for token := range p.open {
		tokens = append(tokens, token)
	}
	slices.Sort(tokens) // who asked first hears first
	for _, token := range tokens {
		p.open[token](nil, err)
	}
	for i := range p.waiting {
		p.worker.refuse(&p.waiting[i], err)
	}
	p.hold(0, 0)
	p.machine, p.open, p.waiting, p.flights, p.notices = nil, nil, nil, nil, nil
	p.batch = batch{}
}
