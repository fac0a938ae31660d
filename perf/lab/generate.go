package lab

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/perf/pacer"
	"ringlog/perf/watchdog"
)

const (
	// catchUpMax is how long after its end an open loop still sends overdue records.
	catchUpMax = 10 * time.Second
	// gapMin bounds the wake-ups of the generator: at higher rates, records are scheduled in bursts.
	gapMin = 200 * time.Microsecond
	// producerBufferBytes is the Java producer's default buffer.memory.
	producerBufferBytes = 32 << 20
	// sharedSlotRecords is how many small records are timed together; see slotRecords.
	sharedSlotRecords = 32
)

// Sender hands one record to a client library, and arranges for done to be called once
// with the outcome. key and value are valid until then; key is nil without keys.
type Sender func(key, value []byte, done func(error))

// Window is the number of unacknowledged records per producer: Depth full batches.
func (w Workload) Window() int {
	size := w.middleRecordBytes()
	window := w.Depth * w.batchRecords(size)
	if w.PayloadFile == "" { // a range of sizes counts batches of its smallest, as far as a buffer holds that many records
		window = max(window, min(w.Depth*w.batchRecords(w.RecordBytes), producerBufferBytes/size))
	}
	return min(window, 1<<20)
}

func (w Workload) middleRecordBytes() int {
	return max(1, (w.RecordBytes+max(w.RecordBytes, w.RecordBytesMax))/2)
}

// batchRecords is the number of records of a size in a full batch.
func (w Workload) batchRecords(size int) int { return max(1, w.BatchBytes/(size+10)) }

// slotRecords is how many consecutive records share a slot, and so one latency: from the first send to the last
// acknowledgement. Reading the clock and counting costs more than a client spends on a small record, which would limit
// an unpaced run. Records share a slot only if nearly all slots lie within one batch, and are acknowledged at once.
func (j *Job) slotRecords() int {
	sameBatch := j.Keys == 0 && j.Topics <= 1 && j.batchRecords(max(j.RecordBytes, j.RecordBytesMax)) >= 16*sharedSlotRecords
	if j.Rate == 0 && j.Length > 0 && sameBatch {
		return sharedSlotRecords
	}
	return 1
}

// burstGap is the time between bursts, which the producers send in turns. Each gets two turns
// per linger: rarer and larger bursts would fill batches that an even flow of records does not.
func (w Workload) burstGap() time.Duration {
	if w.Linger.Duration == 0 {
		return gapMin
	}
	return min(gapMin, w.Linger.Duration/time.Duration(2*w.Producers))
}

// Generate calls Started, runs one producer per sender and waits for all acknowledgements.
func (j *Job) Generate(ctx context.Context, senders []Sender) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	samples, err := j.readPayloads()
	if err != nil {
		return err
	}
	var producers []*producer
	for index, send := range senders {
		p := newProducer(j, index, send, fail)
		p.payloads.samples = samples
		producers = append(producers, p)
	}
	j.Started(0)
	start := time.Now()
	if j.Timeout > 0 {
		defer watchdog.Start(j.Timeout+j.Linger.Duration, fail, func() (completed int64, waiting bool) {
			completed = j.flow.records()
			return completed, j.Rate == 0 || float64(completed) < j.Rate*time.Since(start).Seconds()
		})()
	}
	var running sync.WaitGroup
	for _, p := range producers {
		running.Go(func() {
			if err := p.run(ctx, start); err != nil {
				fail(err)
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

type producer struct {
	*Job
	index    int
	send     Sender
	payloads *payloads
	fail     func(error)
	free     chan *slot
	slots    int // created so far
	pacer    pacer.Pacer
	burst    int64 // records that share a scheduled time
}

// slot is the reusable state of slotRecords records in flight.
type slot struct {
	records []keyValue
	bytes   int64 // of the values
	since   time.Time
	pending atomic.Int64 // records that are not acknowledged
	done    func(error)
}

type keyValue struct{ key, value []byte }

func newProducer(job *Job, index int, send Sender, fail func(error)) *producer {
	p := &producer{Job: job, index: index, send: send, fail: fail, payloads: newPayloads(job.Workload, index), free: make(chan *slot, job.Window()/job.slotRecords())}
	if job.Rate > 0 {
		p.burst = max(1, int64(job.Rate*job.burstGap().Seconds()))
		p.pacer = pacer.New(time.Duration(float64(p.burst) / job.Rate * 1e9))
	}
	return p
}

// grow adds a slot if all are in flight and the window has room. So memory follows the most bytes that were in flight.
func (p *producer) grow() {
	if p.slots == cap(p.free) || len(p.free) > 0 {
		return
	}
	s := &slot{records: make([]keyValue, p.slotRecords())}
	s.done = func(err error) {
		if err != nil {
			p.fail(err)
			return
		}
		if s.pending.Add(-1) > 0 {
			return
		}
		if p.Acks.Code == 0 {
			s.since = time.Time{}
		}
		p.flow.add(s.since, time.Now(), Totals{Records: int64(len(s.records)), Bytes: s.bytes})
		p.free <- s
	}
	p.slots++
	p.free <- s
}

func (p *producer) run(ctx context.Context, start time.Time) error {
	defer p.pacer.Close()
	for sequence, retired := int64(0), 0; retired < max(1, p.slots); sequence++ {
		if retired == 0 {
			p.grow()
		}
		var s *slot
		select {
		case s = <-p.free:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		now := time.Now()
		s.since = p.due(sequence, start, now)
		switch {
		case p.Length == 0 && sequence*int64(p.Producers)+int64(p.index) >= p.Count, p.Length > 0 && s.since.Sub(start) >= p.Length:
			retired++
			continue
		case p.Length > 0 && now.Sub(start) > p.Length+catchUpMax:
			return errOverloaded
		}
		p.fill(s)
		if s.since.After(now) {
			if err := p.pacer.Wait(ctx, s.since); err != nil {
				return err
			}
			p.Late(time.Since(s.since))
		}
		for _, r := range s.records {
			p.send(r.key, r.value, s.done)
		}
	}
	return nil
}

// fill gives a free slot its next records.
func (p *producer) fill(s *slot) {
	s.bytes = 0
	for i := range s.records {
		r := &s.records[i]
		r.key, r.value = p.payloads.key(r.key), p.payloads.value(r.value)
		if p.PayloadFile == "" || p.Groups > 0 {
			stamp(r.value, s.since)
		}
		s.bytes += int64(len(r.value))
	}
	s.pending.Store(int64(len(s.records)))
}

// due returns the time that a record's latency is measured from.
func (p *producer) due(sequence int64, start, now time.Time) time.Time {
	if p.Rate == 0 {
		return now
	}
	before := (sequence/p.burst*int64(p.Producers) + int64(p.index)) * p.burst
	return start.Add(time.Duration(min(float64(before)/p.Rate*1e9, float64(p.Length))))
}
