package clientsim

// A process is a program on a host of its own. It dials a client, runs each of its roles on a goroutine, and shuts down
// in one of several orders. Until the faults end it starts over now and then.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"ringlog/client"
	"ringlog/internal/base/pacing"
)

const (
	// closeGrace is how long a Close may go on after its context was canceled, and how long Client.Close may take.
	closeGrace = 5 * time.Second
	// slack is allowed beyond each timeout.
	slack = 200 * time.Millisecond
	never = 24 * time.Hour

	misspelledBroker = "misspelled:9192"
)

// role is a part of a program. It returns when the actor's context ends or its client is closed.
type role func(a *actor)

// roles make the role of a process, and give the world its goals.
var roles = []func(p *process, name string) role{
	producerRole, producerRole, directConsumerRole, groupMemberRole, groupMemberRole, pipelineRole, pipelineRole, workerRole, workerRole, tailRole, mistakesRole, operatorRole,
}

type process struct {
	world  *world
	name   string
	dice   dice
	host   *host
	config client.Config
	roles  []role
	// careless is the percentage of steps that are mistakes.
	careless int
	latency  time.Duration // to each broker, without faults
	// burstBytes is what its producers may still send in bursts, so that a narrow link can carry it in time.
	burstBytes atomic.Int64
	runs       []*manners
}

func newProcess(w *world, name string) *process {
	r := w.dice(name)
	p := &process{world: w, name: name, dice: r, host: newHost(pick(r, 16<<10, 256<<10, 4<<20)), careless: pick(r, 0, 5, 15, 30)}
	p.latency = pick(r, 50*time.Microsecond, time.Millisecond, time.Millisecond, 30*time.Millisecond, 150*time.Millisecond)
	for node := range w.cluster.size {
		p.host.routes[node].latency = p.latency
		p.config.Brokers = append(p.config.Brokers, addressOf(node))
	}
	p.burstBytes.Store(pick[int64](r, 0, 20<<10, 20<<10, 300<<10))
	for d := range p.host.links {
		if r.chance(20) || w.routine && direction(d) == up && r.chance(30) {
			p.host.links[d].bytesPerSecond = pick(r, 16<<10, 16<<10, 64<<10)
			p.burstBytes.Store(300 << 10)
		}
	}
	r.Shuffle(len(p.config.Brokers), func(i, j int) { p.config.Brokers[i], p.config.Brokers[j] = p.config.Brokers[j], p.config.Brokers[i] })
	p.config.Brokers = p.config.Brokers[:1+r.IntN(w.cluster.size)]
	if r.chance(10) {
		p.config.Brokers = slices.Insert(p.config.Brokers, 0, misspelledBroker)
	}
	p.config.RetryTimeout, p.config.BrokerTimeout = 30*time.Second, 10*time.Second
	if !w.routine && r.chance(40) {
		p.config.RetryTimeout, p.config.BrokerTimeout = pick(r, 5*time.Second, time.Minute), pick(r, 2*time.Second, 20*time.Second)
	}
	p.config.Logger = w.logger(name)
	if p.careless > 0 {
		p.config.Logger = slog.New(stallingHandler{p.config.Logger.Handler()})
	}
	if r.chance(30) {
		p.addHooks()
	}
	for i := range 1 + r.IntN(3) {
		choice := pick(r, roles...)
		if i == 0 && len(w.processes) == 0 {
			choice = producerRole
		}
		p.roles = append(p.roles, choice(p, fmt.Sprint(name, "abc"[i:i+1])))
	}
	w.logf("%s: latency %v, links %d up and %d down, send buffer %d, careless %d, brokers %v, timeouts %v and %v", name, p.latency,
		p.host.links[up].bytesPerSecond, p.host.links[down].bytesPerSecond, p.host.sendBufferBytes, p.careless, p.config.Brokers, p.config.RetryTimeout, p.config.BrokerTimeout)
	return p
}

// stallingHandler hangs on the warnings of Client.Close, as a handler does whose pipe is full.
type stallingHandler struct{ slog.Handler }

func (h stallingHandler) Handle(ctx context.Context, r slog.Record) error {
	err := h.Handler.Handle(ctx, r)
	if strings.HasPrefix(r.Message, "closing the client") {
		<-time.After(2 * closeGrace)
	}
	return err
}

// asNewProcess runs a role with a new client on a host without faults.
func (w *world) asNewProcess(name string, links [2]link, play role) {
	p := &process{world: w, name: name, dice: w.dice(name), host: newHost(1 << 20), roles: []role{play}}
	p.host.links = links
	p.config = client.Config{Brokers: []string{addressOf(0)}, RetryTimeout: 30 * time.Second, BrokerTimeout: 10 * time.Second, Logger: w.logger(name)}
	w.processes = append(slices.Clip(w.processes), p)
	r, stop := p.dial(context.Background())
	defer stop()
	if r.client == nil {
		w.must(errNodeDown)
	}
	defer r.client.Close()
	play(&actor{run: r, name: name, dice: p.dice})
}

// run is the life of one client.
type run struct {
	*process
	client  *client.Client
	manners *manners
	ctx     context.Context
	stopped atomic.Pointer[time.Time] // when ctx was canceled
	closed  atomic.Bool               // Client.Close has returned
	// forgetful actors return without closing what they have opened.
	forgetful atomic.Bool
	closing   atomic.Pointer[time.Time] // when Client.Close was first called

	mu       sync.Mutex
	leftOpen []func()
	origins  []*origin
}

func (p *process) live(ctx context.Context) {
	for number := 1; ctx.Err() == nil; number++ {
		if r, stop := p.dial(ctx); r.client != nil {
			r.play(ctx, stop, number)
		} else {
			stop()
			pacing.Sleep(ctx, time.Second)
		}
	}
}

func (p *process) dial(ctx context.Context) (*run, func()) {
	m := &manners{process: p, dials: map[string][]time.Time{}}
	r := &run{process: p, manners: m}
	p.runs = append(p.runs, m)
	var cancel context.CancelFunc
	r.ctx, cancel = context.WithCancel(context.Background())
	stop := func() {
		r.stopped.CompareAndSwap(nil, new(time.Now()))
		cancel()
	}
	defer context.AfterFunc(ctx, stop)()
	config := p.config
	config.DialContext = m.dial
	if p.world.security != nil {
		config.SASL = credentials.AsMechanism()
	}
	a := &actor{run: r, name: p.name, dice: p.dice}
	_ = a.call("Dial", config.RetryTimeout, func(ctx context.Context) (err error) {
		r.client, err = client.Dial(ctx, config)
		return err
	})
	return r, stop
}

func (r *run) play(ctx context.Context, stop func(), number int) {
	w := r.world
	var actors sync.WaitGroup
	for i, role := range r.roles {
		name := fmt.Sprint(r.name, "abc"[i:i+1], number)
		actors.Go(func() { role(&actor{run: r, name: name, dice: w.dice(name)}) })
	}
	if !r.dice.chance(25+r.careless) || pacing.Sleep(ctx, r.dice.between(0, 40*time.Second)) == nil && w.calm.Load() {
		<-ctx.Done()
		w.closed.check(w)
	}
	r.checkConnectionsLasted()
	order := pick(r.dice, "closes in order", "closes only its client", "closes its client first")
	w.logf("%s %s", r.name, order)
	if order == "closes its client first" {
		r.closeClient()
	}
	r.forgetful.Store(order == "closes only its client")
	stop()
	actors.Wait()
	r.closeClient()
	if r.dice.chance(50) {
		for _, closeLate := range r.leftOpen {
			closeLate()
		}
	}
}

func (r *run) closeClient() {
	began := time.Now()
	r.closing.CompareAndSwap(nil, &began)
	r.client.Close()
	r.closed.Store(true)
	took := time.Since(began)
	r.world.logf("%s Client.Close took %v", r.name, took)
	if took > closeGrace+slack {
		r.world.failf("timeout", "Client.Close of %s took %v", r.name, took)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if took >= closeGrace-slack {
		r.world.closeRanOut.Store(true)
		for _, o := range r.origins {
			o.cutShort.Store(true)
		}
	}
}

// actor is one goroutine of a program.
type actor struct {
	*run
	name     string
	dice     dice
	objects  int
	failures []time.Time // of its latest calls
	// hurry, if set, is the deadline of its next call.
	hurry time.Duration
}

// errs reports whether the next step is a mistake.
func (a *actor) errs() bool { return a.dice.chance(a.careless) && !a.world.calm.Load() }

func (a *actor) active() bool { return a.ctx.Err() == nil && a.closing.Load() == nil }

// think lets some time pass between two steps.
func (a *actor) think(most time.Duration) { pacing.Sleep(a.ctx, a.dice.between(0, most)) }

func (a *actor) nextName() string {
	a.objects++
	return fmt.Sprint(a.name, ".", a.objects)
}

// release closes an object, unless the program forgets that.
func (a *actor) release(closeIt func()) {
	if a.forgetful.Load() {
		a.abandon(closeIt)
	} else {
		closeIt()
	}
}

// abandon leaves an object open until its client is closed.
func (a *actor) abandon(closeIt func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leftOpen = append(a.leftOpen, closeIt)
}

// bounds say when a call must have returned.
type bounds struct {
	limit    time.Duration // whatever its context does
	deadline time.Duration // of its context; 0 for none
	// afterDeadline and afterCancel are how long it may go on after its context has ended.
	afterDeadline, afterCancel time.Duration
	// extra, if set, is asked afterwards how much longer the call was allowed to take.
	extra func() time.Duration
}

// call makes a call whose context ends with the run, or by mistake too early.
func (a *actor) call(what string, limit time.Duration, f func(context.Context) error) error {
	return a.callWithin(what, bounds{limit: limit, deadline: a.impatience()}, f)
}

// roundTrips returns a time of up to that many, at which a call is likely to have a request in flight.
func (a *actor) roundTrips(most int) time.Duration {
	return 1 + time.Duration(a.dice.Int64N(int64(2*most)*int64(a.latency)))
}

func (a *actor) impatience() time.Duration {
	if deadline := a.hurry; deadline > 0 {
		a.hurry = 0
		return deadline
	}
	if a.errs() && a.dice.chance(30) {
		return a.dice.between(time.Microsecond, 2*time.Second)
	}
	return 0
}

// errPanicked is the result of a call in which a callback of the program panicked.
var errPanicked = errors.New("the program panicked")

// callWithin checks that a call keeps its timeouts, and that its error is one that the manual lists.
func (a *actor) callWithin(what string, b bounds, f func(context.Context) error) (err error) {
	ctx, began := a.ctx, time.Now()
	due := began.Add(b.limit)
	if b.deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.deadline)
		defer cancel()
		if a.ctx.Err() == nil {
			due = earliest(due, began.Add(b.deadline+b.afterDeadline))
		}
	}
	defer func() {
		if cause := recover(); cause == errPanicked {
			err = errPanicked
		} else if cause != nil {
			panic(cause)
		}
		if stopped := a.stopped.Load(); stopped != nil {
			due = earliest(due, latest(began, *stopped).Add(b.afterCancel))
		}
		if b.extra != nil {
			due = due.Add(b.extra())
		}
		took := time.Since(began)
		if late := time.Since(due); late > slack {
			a.world.failf("timeout", "%s of %s returned %v late, after %v, with %v", what, a.name, late, took, err)
		}
		if what != "Poll" && what != "ProduceAsync" || err != nil && !errors.Is(err, context.DeadlineExceeded) {
			a.world.logf("%s %s took %v: %v", a.name, what, took, err)
		}
		a.checkError(what, err)
	}()
	return f(ctx)
}

func earliest(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

var (
	// outageErrors must not occur without an outage.
	outageErrors = []error{client.ErrTimeout, client.ErrUnavailable, client.ErrUnknownTopic, client.ErrDenied}
	otherErrors  = []error{
		context.Canceled, context.DeadlineExceeded, errPanicked, client.ErrClosed, client.ErrBufferFull, client.ErrNotAssigned, client.ErrTooLarge,
		client.ErrOffsetOutOfRange, client.ErrFenced, client.ErrInstanceInUse, client.ErrInvalidRequest, client.ErrInvalidTopic, client.ErrTopicExists,
		client.ErrProducerFenced, client.ErrTransactionState, client.ErrAlreadyCommitted,
	}
)

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

func (w *world) checkError(who, what string, err error) {
	switch {
	case err == nil || isAny(err, otherErrors...) || strings.Contains(err.Error(), errPanicked.Error()):
	case strings.Contains(err.Error(), "has not returned") && w.closeRanOut.Load(): // a callback hangs
	case strings.Contains(err.Error(), "AcksNone") && (!w.routine || w.ledger.leadersChanged.Load()): // it has the broker's message
	case !isAny(err, outageErrors...):
		w.failf("unlisted error", "%s of %s: %v", what, who, err)
	case w.routine:
		w.failf("needless error", "%s of %s failed without an outage: %v", what, who, err)
	}
}

// checkError also notices a call that fails again and again without waiting.
func (a *actor) checkError(what string, err error) {
	a.world.checkError(a.name, what, err)
	if what != "Poll" || err == nil || errors.Is(err, context.DeadlineExceeded) {
		return
	}
	const failuresPerSecondMax = 50
	a.failures = append(a.failures, time.Now())
	if n := len(a.failures); n > failuresPerSecondMax && time.Since(a.failures[n-failuresPerSecondMax]) < time.Second {
		a.world.failf("busy loop", "%s of %s fails without waiting: %v", what, a.name, err)
		pacing.Sleep(a.ctx, time.Second)
	}
}

// dial connects the client to a broker.
func (m *manners) dial(ctx context.Context, _, address string) (net.Conn, error) {
	w := m.process.world
	index := slices.IndexFunc([]int{0, 1, 2}, func(i int) bool { return addressOf(i) == address })
	if index < 0 {
		m.noteFailedDial(address)
		return nil, &net.DNSError{Name: address, Err: "no such host", IsNotFound: true}
	}
	near, far, err := m.process.host.connect(ctx, index)
	if err == nil {
		c := &served{socket: far, traffic: newTraffic(m)}
		if n := w.cluster.nodes[index].Load(); n == nil || !n.spawn(func() { n.serve(c) }) {
			near.update(func() { near.broken = true })
			err = syscall.ECONNREFUSED
		}
	}
	if err != nil || near.isBroken() {
		m.noteFailedDial(address)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: cmp.Or(ctx.Err(), err)}
	}
	m.open.Add(1)
	near.onClose = func() { m.open.Add(-1) }
	return near, nil
}
