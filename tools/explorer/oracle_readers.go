package main

import (
	"fmt"
	"slices"
)

// The oracle's rules for read-committed consumers, the queue and the mirror.

// expose records that a read-committed consumer got a record.
func (l *ledger) expose(m mark, offset int64) {
	if at := (position{l.entries[m].partition, offset}); l.entries[m].aborted {
		l.exposed[at] = m
	}
}

// loseOutcomes accepts that the transactions so far which match have lost their marker or their coordinator's state.
func (l *ledger) loseOutcomes(match func(entry) bool) {
	for m, e := range l.entries {
		l.entries[m].outcomeLost = e.outcomeLost || e.transactional && match(e)
	}
}

// stateOutcomes is loseOutcomes for a loss that a command has stated.
func (l *ledger) stateOutcomes(match func(entry) bool) {
	l.loseOutcomes(match)
	for m, e := range l.entries {
		l.entries[m].outcomeStated = e.outcomeStated || match(e)
	}
}

// mayBeHidden reports whether read-committed consumers may miss a record of a committed transaction.
func (l *ledger) mayBeHidden(e entry) bool {
	return l.undecided(e) && (e.setAside || e.salvaged || e.outcomeStated)
}

// undecided reports whether the transaction of a record may end either way.
func (l *ledger) undecided(e entry) bool {
	return e.outcomeLost || e.transactional && (l.reported[e.partition] || l.reported[transactionLog])
}

// isolation adds what is wrong with the view of read-committed consumers.
func (l *ledger) isolation(end ending, details map[class][]string) {
	for at, m := range l.exposed {
		if e := l.entries[m]; !l.undecided(e) {
			details[exposed] = append(details[exposed], fmt.Sprintf("%v at offset %d", at.partition, at.offset))
		}
	}
	blocked := map[partition]bool{}
	for at, m := range end.served {
		stable, read := end.stable[at.partition]
		switch e := l.entries[m]; {
		case !read || end.visible[at]:
		case at.offset >= stable:
			blocked[at.partition] = true
		case e.acknowledged && !l.mayBeHidden(e):
			details[Lost] = append(details[Lost], fmt.Sprintf("%v hides offset %d from read-committed consumers", at.partition, at.offset))
		}
	}
	for p := range blocked {
		if end.healthy {
			details[falseHealth] = append(details[falseHealth], fmt.Sprintf("%v blocks read-committed consumers at offset %d", p, end.stable[p]))
		}
	}
}

// deliver records that the queue delivered a job. Once the worker sends its acceptance, the job is no longer owed.
func (l *ledger) deliver(m mark, offset int64, accepted bool) {
	l.commit(m, offset)
	l.entries[m].accepted = l.entries[m].accepted || accepted
}

// owed excludes a job that compaction may have removed when the queue passed it. Another replica can still have it.
func (l *ledger) owed(m mark) bool {
	e := l.entries[m]
	for _, later := range l.entries[m+1:] {
		if e.key != "" && later.key == e.key && later.partition == e.partition && later.committed && !later.aborted && later.offset > e.offset {
			return false
		}
	}
	return !e.accepted && !e.passed
}

// passJobs records that the queue may have been reset to the end. Later jobs are owed, even at the same offsets.
func (l *ledger) passJobs(topic string) {
	for m, e := range l.entries {
		l.entries[m].passed = e.passed || e.topic == topic
	}
}

// checkLags compares the queue's lags with the jobs that it owes. It keeps the result, since a worker's next fetch
// may correct them.
func (l *ledger) checkLags(end ending, lags map[partition]int64) {
	owed := map[partition]int64{}
	for at, m := range end.served {
		if l.owed(m) {
			owed[at.partition]++
		}
	}
	for p, lag := range lags {
		if lag < owed[p] {
			l.understated = append(l.understated, fmt.Sprintf("%v has %d job(s) and a lag of %d", p, owed[p], lag))
		}
	}
}

// unfinished lists the jobs that are in the log and were never accepted. Those that it lacks are judged as records.
func (l *ledger) unfinished(end ending) (jobs []string) {
	for at, m := range end.served {
		if at.topic == end.queue && l.owed(m) {
			jobs = append(jobs, fmt.Sprintf("%v at offset %d", at.partition, at.offset))
		}
	}
	return jobs
}

// promote acknowledges the source's records. Until the first attempt, the mirror had to copy again what was destroyed here.
func (l *ledger) promote(topic string, first bool, replicas func(partition) int) {
	for m, e := range l.entries {
		if e.atSource && e.topic == topic && !e.acknowledged {
			l.entries[m].excused, l.entries[m].replicas = e.excused && !first, replicas(e.partition)
			l.acknowledge(mark(m), e.offset, true)
		}
	}
}

// promoted reports whether a mirrored topic must accept writes. Its promotion counts as its creation.
func (l *ledger) promoted(topic string) bool {
	return slices.ContainsFunc(l.entries, func(e entry) bool {
		return e.partition == metadataLog && e.key == topic && e.acknowledged && !e.excused
	})
}
