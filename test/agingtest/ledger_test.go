package agingtest

import (
	"strconv"
	"sync"
	"testing"
)

type outcome uint8

const (
	unknown      outcome = iota // may be read once
	acknowledged                // must be read once
	aborted                     // must not be read
)

// A ledger tracks the records of one topic in two bytes each: there are millions. A record's key is its number.
type ledger struct {
	mutex    sync.Mutex
	outcomes []outcome
	reads    []uint8
	invented int
}

type tally struct{ acknowledged, lost, duplicated, unexpected int }

func (l *ledger) newKey() []byte {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.outcomes, l.reads = append(l.outcomes, unknown), append(l.reads, 0)
	return strconv.AppendInt(nil, int64(len(l.reads)-1), 10)
}

// resolve and read ignore keys that are not numbers.
func (l *ledger) resolve(key []byte, o outcome) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if id, err := strconv.Atoi(string(key)); err == nil {
		l.outcomes[id] = o
	}
}

func (l *ledger) read(key []byte) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if id, err := strconv.ParseUint(string(key), 10, 31); err == nil && int(id) < len(l.reads) {
		l.reads[id] = min(l.reads[id]+1, 2)
	} else if err == nil {
		l.invented++
	}
}

func (l *ledger) tally() tally {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	sum := tally{unexpected: l.invented}
	for id, o := range l.outcomes {
		if o == acknowledged {
			sum.acknowledged++
		}
		switch reads := l.reads[id]; {
		case reads > 1:
			sum.duplicated++
		case reads == 0 && o == acknowledged:
			sum.lost++
		case reads == 1 && o == aborted:
			sum.unexpected++
		}
	}
	return sum
}

func TestLedger(t *testing.T) {
	var l ledger
	for _, o := range []outcome{unknown, acknowledged, aborted} {
		for reads := range 3 {
			key := l.newKey()
			for range reads {
				l.read(key)
			}
			l.resolve(key, o)
		}
	}
	l.read([]byte("99"))
	l.read([]byte("filler"))
	if got, want := l.tally(), (tally{acknowledged: 3, lost: 1, duplicated: 3, unexpected: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
