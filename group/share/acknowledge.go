package share

import (
	"cmp"
	"fmt"
	"strings"

	"ringlog/internal/base/planted"
)

// AckType is the verdict on a record, numbered as in Kafka's protocol.
type AckType int8

// The acknowledgement types. Kafka has all but Postpone.
const (
	Gap AckType = iota
	Accept
	Release
	Reject
	Renew
	// Postpone ends a delivery that has not failed, or has not even begun. It uses no attempt.
	Postpone
)

// Ack acknowledges the offsets from First to Last.
type Ack struct {
	First, Last int64
	Type        AckType
	// DelayMillis replaces the group's back-off in a Release, unless it is 0. In a Postpone, 0 is no delay.
	DelayMillis int64
	// Reason becomes the message of the dead letter if this Release or Reject causes one. A Renew keeps it for the
	// case that the delivery ends without a reason.
	Reason string
}

// CutReason shortens a text to valid UTF-8 of at most ReasonBytesMax bytes.
func CutReason(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), ReasonBytesMax)], "")
}

// Acknowledge applies all of acks or none. The result may be confirmed once the returned sequence number is committed.
func (p *Partition) Acknowledge(holder Holder, acks []Ack) (sequence uint64, err error) {
	if err := CheckAcks(acks); err != nil {
		return 0, err
	}
	for i := range acks {
		if err := p.checkHeld(holder, &acks[i]); err != nil {
			return 0, err
		}
	}
	for n := range acks {
		i, j := p.isolate(acks[n].First, acks[n].Last)
		for ; i < j; i++ {
			p.apply(&p.runs[i], &acks[n])
		}
		if acks[n].Type == Gap { // the job has not run
			p.marks.remove(acks[n].First, acks[n].Last)
		}
		if acks[n].Type != Renew {
			sequence = p.sequence
		}
	}
	p.compact()
	return sequence, nil
}

// CheckAcks returns an ErrInvalidAck unless acks are well-formed, ascending and disjoint.
func CheckAcks(acks []Ack) error {
	for i := range acks {
		a := &acks[i]
		switch {
		case a.First < 0 || a.First > a.Last:
			return fmt.Errorf("%w: %d to %d is not a range of offsets", ErrInvalidAck, a.First, a.Last)
		case i > 0 && a.First <= acks[i-1].Last:
			return fmt.Errorf("%w: ranges must ascend and not overlap, but %d follows %d", ErrInvalidAck, a.First, acks[i-1].Last)
		case a.Type < Gap || a.Type > Postpone:
			return fmt.Errorf("%w: unknown type %d", ErrInvalidAck, a.Type)
		case a.DelayMillis < 0 || a.DelayMillis > DelayMillisMax:
			return fmt.Errorf("%w: the delay must be from 0 to %d ms", ErrInvalidAck, DelayMillisMax)
		case a.DelayMillis > 0 && a.Type != Release && a.Type != Postpone:
			return fmt.Errorf("%w: only a release or a postponement can have a delay", ErrInvalidAck)
		case len(a.Reason) > ReasonBytesMax:
			return fmt.Errorf("%w: the reason is longer than %d bytes", ErrInvalidAck, ReasonBytesMax)
		}
	}
	return nil
}

func (p *Partition) checkHeld(holder Holder, a *Ack) error {
	if a.Type == Renew && !p.settings.Renew {
		return ErrRenewDisabled
	}
	for i, at := p.search(a.First), a.First; at <= a.Last; i++ {
		if i == len(p.runs) || p.runs[i].first > at || p.runs[i].state != acquired || p.runs[i].holder != holder && !planted.IgnoreHolder.On() {
			return fmt.Errorf("%w: offset %d was acknowledged already, was not acquired, or its lock has expired", ErrNotHeld, at)
		}
		at = p.runs[i].last + 1
	}
	return nil
}

func (p *Partition) apply(r *run, a *Ack) {
	switch a.Type {
	case Renew:
		p.Counts.Renewed += r.size()
		p.wait(r, p.nowMillis+p.settings.LockMillis)
		r.reason = cmp.Or(a.Reason, r.reason)
	case Postpone:
		p.Counts.Postponed += r.size()
		r.count--
		p.putBack(r, a.DelayMillis)
		r.postponed = a.DelayMillis > 0
	case Release:
		p.Counts.Released += r.size()
		delayMillis := a.DelayMillis
		if delayMillis == 0 {
			delayMillis = p.backoffMillis(r.count)
		}
		p.fail(r, delayMillis, a.Reason)
	case Reject:
		p.archive(r, Rejected, cmp.Or(a.Reason, r.reason))
	default:
		if a.Type == Accept {
			p.Counts.Accepted += r.size()
		}
		r.state = finished
		p.Touch()
	}
}

// ReleaseAll releases the locks of a session that has ended. A job's first failure has no back-off here, so that
// another worker continues at once after a crash.
func (p *Partition) ReleaseAll(holder Holder) {
	for i := range p.runs {
		if r := &p.runs[i]; r.state == acquired && r.holder == holder {
			p.Counts.Released += r.size()
			var delayMillis int64
			if r.count > 1 {
				delayMillis = p.backoffMillis(r.count)
			}
			p.fail(r, delayMillis, cmp.Or(r.reason, reasonDisconnected))
		}
	}
	p.compact()
}

// fail ends a delivery without a verdict on the record.
func (p *Partition) fail(r *run, delayMillis int64, reason string) {
	if r.count >= p.settings.DeliveryLimit && !planted.DeliverExhausted.On() {
		p.archive(r, Exhausted, cmp.Or(reason, r.reason))
		return
	}
	p.putBack(r, delayMillis)
}

// putBack makes a locked run available after a delay.
func (p *Partition) putBack(r *run, delayMillis int64) {
	r.state, r.holder, r.untilMillis, r.sequence, r.reason = available, 0, 0, p.Touch(), ""
	if delayMillis > 0 {
		p.wait(r, p.nowMillis+delayMillis)
	}
}

// backoffMillis is the pause after the failure of delivery number count.
func (p *Partition) backoffMillis(count int16) int64 {
	const doublingsMax = 30 // enough to reach DelayMillisMax from 1 ms
	return min(p.settings.BackoffMillis<<min(max(count-1, 0), doublingsMax), p.settings.BackoffMaxMillis)
}
