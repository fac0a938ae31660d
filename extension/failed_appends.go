package extension

// An append that was passed to AppendThen may be the output of a job or of a record. If it fails, an acceptance, a
// Commit or a Trim must not give up that input before somebody could react to the failure:
//
//	append fails ──▶ unreported ──its function has run──▶ reported ──▶ over
//	                                                              the handler has finished the requests that the
//	                                                              client had sent by then
//
// A failure is also over once the same records have been stored. Until then, it blocks these operations on any
// goroutine, with two exceptions for input that cannot belong to it: jobs that were fetched later, and the Commit or
// Trim of a goroutine that an earlier request has started, which is a subscription.
//
// A goroutine that the handler starts runs after the report, so its context has an origin that remembers the failure.
//
// The handler may also pass a job to a worker, which accepts it when the failure is long over. After that point, only
// the handler and the goroutines that later requests start can therefore accept the jobs that were fetched before the
// failure. A job's leader knows when it was fetched, so a connection keeps no list of its jobs.
// held_inputs.go does the like for a position that the handler passes on.

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Bounds of what a connection remembers. Beyond them, it blocks more and never less.
const (
	failedWritesMax = 1024
	// repeatTime is how long after the latest failure a successful append is compared with the failed ones.
	repeatTime = time.Minute
)

// appendFailure is the appends that have failed since the last failure was over.
type appendFailure struct {
	err        error          // of the latest one
	at         time.Time      // likewise
	unreported int            // appends whose function has yet to run
	unstored   int            // appends that have not been repeated with success
	writes     map[uint64]int // counts those by fingerprint
	// first is no later than the first request with a failed append, and reported is the last one whose failure is reported.
	first, reported uint64
	// last is the last request that had arrived at that report.
	last uint64
}

// unstoredWrites has the failed appends that have not been repeated with success. It outlasts an appendFailure.
type unstoredWrites struct {
	failedAt  map[uint64]time.Time // by fingerprint
	forgotten time.Time            // of the latest one whose fingerprint was dropped
	err       error                // of the latest failure
}

func (u *unstoredWrites) add(key uint64, at time.Time, err error) {
	if len(u.failedAt) == failedWritesMax {
		u.forget()
	}
	if u.failedAt == nil {
		u.failedAt = map[uint64]time.Time{}
	}
	u.failedAt[key], u.err = at, err
}

// latest returns when the last of them failed, or the zero time.
func (u *unstoredWrites) latest() time.Time {
	latest := u.forgotten
	for _, at := range u.failedAt {
		if at.After(latest) {
			latest = at
		}
	}
	return latest
}

// forget drops the fingerprints, so these appends count as unstored for good.
func (u *unstoredWrites) forget() { u.forgotten, u.failedAt = u.latest(), nil }

// failedAppends tracks the failure of a connection. Requests are numbered from 1.
type failedAppends struct {
	arrived, finished atomic.Uint64 // requests
	current           atomic.Pointer[appendFailure]
	mu                sync.Mutex // guards unstored, held, retries, changes of current, and the fields of all failures
	unstored          unstoredWrites
	held              heldInputs
	retries           []*requestReads // have stored something while input was held, oldest first
}

// origin describes a goroutine that was started with Go.
type origin struct {
	request uint64 // that has started it; if the handler did not, the last one that had finished
	// failure is set if an append of the request itself has failed.
	failure *appendFailure
	// informed is a time up to which all failures had been reported when the request arrived. It is zero unless the
	// handler has started the goroutine.
	informed time.Time
}

type originKey struct{}

func originOf(ctx context.Context) *origin {
	o, _ := ctx.Value(originKey{}).(*origin)
	return o
}

func (o *origin) attach(f func(context.Context)) func(context.Context) {
	return func(ctx context.Context) { f(context.WithValue(ctx, originKey{}, o)) }
}

var fingerprintSeed = maphash.MakeSeed()

func fingerprint(topic string, records []Record) uint64 {
	var hash maphash.Hash
	hash.SetSeed(fingerprintSeed)
	_, _ = hash.WriteString(topic)
	for i := range records {
		maphash.WriteComparable(&hash, [2]int{len(records[i].Key), len(records[i].Value)})
		_, _ = hash.Write(records[i].Key)
		_, _ = hash.Write(records[i].Value)
	}
	return hash.Sum64()
}

// open returns the current failure, or nil if it is over. REQUIRES: mu is held.
func (a *failedAppends) open() *appendFailure {
	f := a.current.Load()
	if f == nil || f.unreported == 0 && (f.unstored == 0 || a.finished.Load() >= f.last) {
		return nil
	}
	return f
}

// ended takes the results of one call of AppendAll, whose first write is from the given request.
func (a *failedAppends) ended(writes []Write, request uint64) {
	for i := range writes {
		if writes[i].Err == nil {
			a.stored(writes[i].Topic, writes[i].Records, writes[i].reads)
		}
	}
	for i := range writes {
		if writes[i].Err != nil {
			a.failed(&writes[i], request)
		}
		a.countAppends(writes[i].reads, -1)
	}
}

func (a *failedAppends) failed(w *Write, request uint64) {
	key := fingerprint(w.Topic, w.Records)
	a.mu.Lock()
	defer a.mu.Unlock()
	f := a.open()
	if f == nil {
		f = &appendFailure{first: request, writes: map[uint64]int{}}
		a.current.Store(f)
	}
	f.err, f.at = w.Err, time.Now()
	a.unstored.add(key, f.at, w.Err)
	a.held.add(w, key, f.at)
	f.unreported++
	f.unstored++
	if len(f.writes) < failedWritesMax {
		f.writes[key]++
	}
}

// stored notes a successful append, which may repeat a failed one.
func (a *failedAppends) stored(topic string, records []Record, reads *requestReads) {
	if a.current.Load() == nil {
		return
	}
	key := fingerprint(topic, records)
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.unstored.failedAt, key)
	a.held.releaseWrite(key)
	a.noteRetry(reads)
	f := a.current.Load()
	if f == nil || f.writes[key] == 0 {
		return
	}
	f.unstored--
	f.writes[key]--
	if f.writes[key] == 0 {
		delete(f.writes, key)
	}
}

// report is called when the functions of steps have got their results. It gives each goroutine to start its origin.
func (a *failedAppends) report(steps []step, results []Write) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.settleRetries()
	f := a.current.Load()
	if f != nil && a.open() == nil && len(a.held) == 0 && slices.ContainsFunc(steps, func(s step) bool { return s.request > f.last }) &&
		(len(a.unstored.failedAt) == 0 || time.Since(f.at) > repeatTime) {
		a.unstored.forget()
		a.current.Store(nil) // no later goroutine can belong to it, and later appends need no fingerprint
	}
	var started []*origin // since the last failed append
	for i := range steps {
		switch s := &steps[i]; {
		case s.then != nil:
			if results[0].Err != nil {
				f.unreported--
				f.reported, f.last = s.request, a.arrived.Load()
				for _, o := range started { // a request may call Go before AppendThen
					if o.request == s.request {
						o.failure = f
					}
				}
				started = nil
			}
			results = results[1:]
		case s.start != nil:
			o := &origin{request: s.request}
			switch {
			case f == nil:
				o.informed = a.unstored.forgotten
			case s.request == f.reported:
				o.failure = f
			case s.request > f.last && f.unreported == 0:
				o.informed = f.at
			}
			s.start, started = o.attach(s.start), append(started, o)
		}
	}
}

// jobBlock says which jobs must not be accepted. The zero value blocks none.
type jobBlock struct {
	fetchedBefore time.Time
	reported      bool // the frontend has been told of the failure
	err           error
}

// blocksJobs returns the block for the caller with ctx. It calls inHandler, which is slow, only after a failure.
func (a *failedAppends) blocksJobs(ctx context.Context, inHandler func() bool) jobBlock {
	a.mu.Lock()
	defer a.mu.Unlock()
	if f := a.open(); f != nil && f.unstored > 0 {
		return jobBlock{f.at, f.unreported == 0, refusal(f.err)}
	}
	failedAt := a.unstored.latest()
	if failedAt.IsZero() || inHandler() {
		return jobBlock{}
	}
	if o := originOf(ctx); o != nil && !o.informed.Before(failedAt) {
		return jobBlock{}
	}
	return jobBlock{failedAt, true, refusal(a.unstored.err)}
}

// blocksProgress returns why a Commit or a Trim to cursors must not proceed, or nil.
func (a *failedAppends) blocksProgress(ctx context.Context, inHandler func() bool, cursors []Cursor) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	f, o := a.open(), originOf(ctx)
	if o != nil && o.failure != nil && o.failure.unstored > 0 {
		return refusal(o.failure.err)
	}
	if f == nil || f.unstored == 0 || o != nil && o.request < f.first {
		return a.heldBack(o, inHandler, cursors)
	}
	return refusal(f.err)
}

func refusal(cause error) error {
	return &Error{Code: ErrUnavailable, Message: "an earlier AppendThen failed and its records have not been stored since: " + cause.Error(), Record: -1}
}
