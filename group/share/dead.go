package share

import (
	"errors"
	"strconv"
)

// ErrReadersUnknown means that a broker cannot tell at present who may read a dead-letter topic.
var ErrReadersUnknown = errors.New("this broker does not know the current ACLs")

// The headers of a dead letter. All values are text. The first six are Kafka's (KIP-1191).
const (
	HeaderTopic     = "__dlq.errors.topic"
	HeaderPartition = "__dlq.errors.partition"
	HeaderOffset    = "__dlq.errors.offset"
	HeaderGroup     = "__dlq.errors.group"
	HeaderCount     = "__dlq.errors.delivery.count"
	HeaderMessage   = "__dlq.errors.message"
	// HeaderCause is a Cause.
	HeaderCause = "ringlog.dlq.cause"
	// HeaderTopicID is the id of the source topic.
	HeaderTopicID = "ringlog.dlq.topic.id"
	// HeaderChecksum is Source.Checksum in hexadecimal.
	HeaderChecksum = "ringlog.dlq.checksum"
	// HeaderCopied is "true" if the letter has the key, value and headers of the source record.
	HeaderCopied = "ringlog.dlq.copied"
	// HeaderOmitted says why the letter lacks its copy or the worker's reason.
	HeaderOmitted = "ringlog.dlq.omitted"
	// HeaderPath lists the dead-letter topics that the record has passed through before, separated by commas.
	HeaderPath = "ringlog.dlq.path"
	// HeaderOrigin, beside HeaderPath, is the source topic of the first letter. Release 6d14751 does not write it.
	HeaderOrigin = "ringlog.dlq.origin"
)

// Cause is why a record is dead. The numbers are stored.
type Cause uint8

// The causes.
const (
	// Mixed is only for a range of kept jobs. Some of them are dead, and the others may have been accepted.
	Mixed     Cause = 0
	Rejected  Cause = 1
	Exhausted Cause = 2
)

// String returns the value of HeaderCause.
func (c Cause) String() string {
	switch c {
	case Mixed:
		return "mixed"
	case Rejected:
		return "rejected"
	}
	return "exhausted"
}

// The reasons of the jobs that die without a result from a worker.
const (
	reasonDisconnected = "the worker crashed or disconnected while it held the job"
	reasonLockExpired  = "the job's lock expired before the worker finished it"
	reasonLimitLowered = "share.delivery.count.limit was lowered to the attempts that the job had used"
)

// workerReason leaves out the queue's own reasons. Their letters have Kafka's text, on which programs can depend.
func (r *run) workerReason() string {
	switch r.reason {
	case reasonDisconnected, reasonLockExpired, reasonLimitLowered:
		return ""
	}
	return r.reason
}

// Letter is a record that is to be written to the dead-letter topic.
type Letter struct {
	Offset int64
	Count  int16
	Cause  Cause
	Reason string
}

// LetterOf is the reverse of writing a letter's headers.
func LetterOf(h LetterHeaders) Letter {
	count, _ := strconv.ParseInt(h[HeaderCount], 10, 16)
	l := Letter{Offset: h.Source().Offset, Count: int16(count), Cause: Rejected}
	if h[HeaderCause] == Exhausted.String() {
		l.Cause = Exhausted
	}
	if h[HeaderMessage] != l.Message() {
		l.Reason = h[HeaderMessage]
	}
	return l
}

// Message returns the value of HeaderMessage: the worker's reason, or Kafka's text for the cause.
func (l Letter) Message() string {
	switch {
	case l.Reason != "":
		return l.Reason
	case l.Cause == Rejected:
		return "Offset rejected by client."
	}
	return "Offset delivery count exceeded the threshold."
}

func (p *Partition) archive(r *run, cause Cause, reason string) {
	p.marks.remove(r.first, r.last)
	if cause == Rejected {
		p.Counts.Rejected += r.size()
	} else {
		p.Counts.Exhausted += r.size()
	}
	r.state, r.holder, r.untilMillis, r.sequence, r.cause, r.reason = archiving, 0, 0, p.Touch(), cause, reason
	if p.ledger.complete {
		p.keepDead(r)
	} else {
		p.ledger.unlisted += r.size()
	}
	if !p.settings.DeadLetters {
		p.finishDead(r)
	}
}

// finishDead ends an archiving run that gets no dead letters.
func (p *Partition) finishDead(r *run) {
	if p.KeepDead && !p.ledger.complete {
		p.listUnlisted(r)
	}
	r.state = finished
	p.Touch()
}

// Letters returns up to limit dead letters that can be written now, in offset order.
func (p *Partition) Letters(limit int) (letters []Letter) {
	for i := 0; i < len(p.runs) && len(letters) < limit; i++ {
		r := &p.runs[i]
		if r.state != archiving || !p.Committed(r.sequence) {
			continue
		}
		for offset := r.first; offset <= r.last && len(letters) < limit; offset++ {
			letters = append(letters, Letter{Offset: offset, Count: r.count, Cause: r.cause, Reason: r.workerReason()})
		}
	}
	return letters
}

// Archived finishes the records whose dead letters are committed.
func (p *Partition) Archived(letters []Letter) {
	for _, l := range letters {
		if i, j := p.isolate(l.Offset, l.Offset); i < j && p.runs[i].state == archiving {
			p.runs[i].state = finished
			p.Touch()
		}
	}
	p.compact()
}
