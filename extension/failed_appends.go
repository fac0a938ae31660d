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

import (
	"context"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
)

// Bounds of what a failure remembers. Beyond them, it blocks more and never less.
const (
	failedWritesMax = 1024
	laterJobsMax    = 4096
)

// appendFailure is the appends that have failed since the last failure was over.
type appendFailure struct {
	err        error          // of the latest one
	unreported int            // appends whose function has yet to run
	unstored   int            // appends that have not been repeated with success
	writes     map[uint64]int // counts those by fingerprint
	// laterJobs has the receipts of the jobs that were fetched after the latest append had failed.
	laterJobs map[string]bool
	// first is no later than the first request with a failed append, and reported is the last one whose failure is reported.
	first, reported uint64
	// last is the last request that had arrived at that report.
	last uint64
}

// failedAppends tracks the failure of a connection. Requests are numbered from 1.
type failedAppends struct {
	arrived, finished atomic.Uint64 // requests
	current           atomic.Pointer[appendFailure]
	mu                sync.Mutex // guards changes of current, and the fields of all failures and origins
}

// origin describes a goroutine that was started with Go.
type origin struct {
	request uint64 // that has started it; if the handler did not, the last one that had finished
	// failure had not been reported when the request arrived. It is nil if there is none.
	failure *appendFailure
	own     bool // an append of the request itself has failed
	fetches bool // the goroutine has fetched jobs of its own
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
			a.stored(writes[i].Topic, writes[i].Records)
		}
	}
	for i := range writes {
		if writes[i].Err != nil {
			a.failed(&writes[i], request)
		}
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
	f.err, f.laterJobs = w.Err, nil
	f.unreported++
	f.unstored++
	if len(f.writes) < failedWritesMax {
		f.writes[key]++
	}
}

// stored notes a successful append, which may repeat a failed one.
func (a *failedAppends) stored(topic string, records []Record) {
	if a.current.Load() == nil {
		return
	}
	key := fingerprint(topic, records)
	a.mu.Lock()
	defer a.mu.Unlock()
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
	f := a.current.Load()
	if f != nil && a.open() == nil && slices.ContainsFunc(steps, func(s step) bool { return s.request > f.last }) {
		a.current.Store(nil) // no later goroutine can belong to it, and later appends need no fingerprint
	}
	for i := range steps {
		switch s := &steps[i]; {
		case s.then != nil:
			if results[0].Err != nil {
				f.unreported--
				f.reported, f.last = s.request, a.arrived.Load()
			}
			results = results[1:]
		case s.start != nil:
			o := &origin{request: s.request}
			if f != nil && s.request <= f.last {
				o.failure, o.own = f, s.request == f.reported
			}
			s.start = o.attach(s.start)
		}
	}
}

// fetched notes a job that the caller with ctx has got.
func (a *failedAppends) fetched(ctx context.Context, receipt string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if o := originOf(ctx); o != nil {
		o.fetches = true
	}
	f := a.open()
	if f == nil || len(f.laterJobs) == laterJobsMax {
		return
	}
	if f.laterJobs == nil {
		f.laterJobs = map[string]bool{}
	}
	f.laterJobs[receipt] = true
}

// blocksJob returns why a job must not be accepted, or nil, and whether the frontend has been told of the failure.
func (a *failedAppends) blocksJob(ctx context.Context, receipt string) (reported bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f := a.open()
	if o := originOf(ctx); f == nil && o != nil && !o.fetches {
		f = o.failure
	}
	if f == nil || f.unstored == 0 {
		return false, nil
	}
	if f.laterJobs[receipt] {
		delete(f.laterJobs, receipt)
		return false, nil
	}
	return f.unreported == 0, f.refusal()
}

// blocksProgress returns why a Commit or a Trim must not proceed, or nil.
func (a *failedAppends) blocksProgress(ctx context.Context) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	f, o := a.open(), originOf(ctx)
	if o != nil && o.own && o.failure.unstored > 0 {
		return o.failure.refusal()
	}
	if f == nil || f.unstored == 0 || o != nil && o.request < f.first {
		return nil
	}
	return f.refusal()
}

func (f *appendFailure) refusal() error {
	return &Error{Code: ErrUnavailable, Message: "an earlier AppendThen failed and its records have not been stored since: " + f.err.Error(), Record: -1}
}
