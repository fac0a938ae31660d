package replica

import (
	"errors"
	"math"
	"reflect"
	"testing"

	"ringlog/engine"
)

// withHistory takes a negative prior for an unsure one.
func withHistory(a engine.Append, epoch int16, prior int32) engine.Append {
	a.History = &engine.TxnHistory{Epoch: epoch, Prior: max(prior, -prior), Unsure: prior < 0}
	return a
}

func TestNoBatchOrMarkerJoinsAnEarlierTransaction(t *testing.T) {
	with := withHistory
	ignored := errors.New("succeeded without being appended")
	lost, unsure := &LostMarkerError{First: 2, ProducerEpoch: 2}, &LostMarkerError{First: 2, ProducerEpoch: 2, Unsure: true}
	// Transaction 3 has ended and 5 is open, in epoch 2.
	for name, c := range map[string]struct {
		inherited bool
		appends   []engine.Append
		want      error
	}{
		"unverified batch":          {false, []engine.Append{with(data(7, 2, 2, 0), 0, 0)}, nil},
		"batch of another serial":   {false, []engine.Append{with(data(7, 2, 2, 6), 2, 3)}, ErrInvalidTxnState},
		"own abort after a loss":    {false, []engine.Append{with(abort(7, 2, 5), 2, 4)}, nil},
		"commit of a later serial":  {false, []engine.Append{with(endMarker(7, 2, 6, true), 2, 3)}, lost},
		"abort of an older serial":  {false, []engine.Append{with(abort(7, 2, 4), 2, 3)}, ignored},
		"inherited, unverified":     {true, []engine.Append{with(data(7, 2, 2, 0), 0, 0)}, ErrUnverified},
		"inherited, verified once":  {true, []engine.Append{with(data(7, 2, 2, 5), 2, 3), with(data(7, 2, 3, 0), 0, 0)}, nil},
		"inherited, later batch":    {true, []engine.Append{with(data(7, 2, 2, 6), 2, 5)}, ErrInvalidTxnState},
		"inherited, own abort":      {true, []engine.Append{with(abort(7, 3, 5), 2, 3)}, nil},
		"inherited, low bound":      {true, []engine.Append{with(abort(7, 2, 5), 2, -2)}, nil},
		"inherited, later abort":    {true, []engine.Append{with(abort(7, 2, 6), 2, 5)}, lost},
		"inherited, likely commit":  {true, []engine.Append{with(endMarker(7, 2, 5, true), 2, 4)}, nil},
		"inherited, later epoch":    {true, []engine.Append{with(endMarker(7, 3, 6, true), 3, 0)}, lost},
		"inherited, second outcome": {true, []engine.Append{with(abort(7, 3, 3), 2, 0)}, ignored},
		"inherited, older epoch":    {true, []engine.Append{with(abort(7, 2, 4), 1, 0)}, ignored},
		"inherited, unsure history": {true, []engine.Append{with(data(7, 2, 2, 6), 2, -5), with(abort(7, 2, 6), 2, -5)}, unsure},
	} {
		t.Run(name, func(t *testing.T) {
			for _, restart := range []bool{false, true} {
				l := newReplicatedLog(t, Options{})
				l.write(data(7, 2, 0, 3), abort(7, 2, 3), with(data(7, 2, 1, 5), 2, 3))
				if next := l.role; c.inherited && restart {
					l.restart()
				} else if c.inherited {
					next.Epoch++
					l.assume(next)
				}
				l.write(c.appends[:len(c.appends)-1]...)
				end := l.frontiers.Next
				a := l.produce(c.appends[len(c.appends)-1])
				l.commit()
				got, appended := l.outcomes[a], l.frontiers.Next > end
				if got == nil && !appended {
					got = ignored
				}
				lost.LeaderEpoch, unsure.LeaderEpoch = l.role.Epoch, l.role.Epoch
				if !reflect.DeepEqual(got, c.want) || got != nil && appended {
					t.Errorf("restarted %t: %#v (appended %t), want %#v", restart, got, appended, c.want)
				}
			}
		})
	}
}

func TestForgottenMarkerIsNotTakenForALostOne(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		l, sequence, want := newReplicatedLog(t, Options{}), int32(0), ErrInvalidTxnState
		if forgotten {
			sequence, want = 4, nil
		}
		l.write(data(8, 0, 0, 1), data(7, 2, sequence, 5))
		l.frontiers.Start = 1
		l.restart()
		batch := l.produce(withHistory(data(7, 2, sequence+1, 5), 2, 3))
		l.commit()
		l.expect(want, batch)
		got := l.outcomes[l.produce(withHistory(abort(7, 2, 5), 2, 3))]
		if lost, ok := errors.AsType[*LostMarkerError](got); !ok || lost.Unsure != forgotten {
			t.Errorf("forgotten %t: the abort got %#v", forgotten, got)
		}
	}
}

func TestInheritedFirstTransactionOfAnEpochLacksNoMarker(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.write(data(7, 2, 0, 3))
	l.restart()
	l.write(withHistory(abort(7, 2, 3), 2, 0), data(7, 3, 0, 4))
	l.restart()
	l.write(withHistory(abort(7, 3, 4), 3, -3)) // the upper bound lies in the previous epoch
}

func TestLostMarkerIsFoundAfterSerialNumbersWrap(t *testing.T) {
	l := newReplicatedLog(t, Options{})
	l.write(data(7, 0, 0, math.MinInt32))
	l.restart()
	next := data(7, 0, 1, math.MinInt32+1)
	next.History = &engine.TxnHistory{Prior: math.MinInt32}
	batch := l.produce(next)
	l.commit()
	l.expect(ErrInvalidTxnState, batch)
}

func TestLateStartIsDerivedFromASnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		appends       []engine.Append
		expired, want bool
	}{
		"first batch":              {[]engine.Append{data(7, 2, 0, 5)}, false, false},
		"later batch":              {[]engine.Append{data(7, 2, 4, 5)}, false, true},
		"long transaction":         {[]engine.Append{data(7, 2, 0, 5), data(7, 2, 1, 5), data(7, 2, 2, 5), data(7, 2, 3, 5), data(7, 2, 4, 5), data(7, 2, 5, 5)}, false, false},
		"known marker":             {[]engine.Append{abort(7, 2, 3), data(7, 2, 4, 5)}, false, false},
		"forgotten marker":         {[]engine.Append{data(7, 2, 0, 3), abort(7, 2, 3), abort(8, 0, 1), abort(9, 0, 1), data(7, 2, 1, 5)}, false, true},
		"expired":                  {[]engine.Append{data(7, 2, 4, 5)}, true, true},
		"expired, with its marker": {[]engine.Append{abort(7, 2, 3), data(7, 2, 4, 5)}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newReplicatedLog(t, Options{ProducersMax: 2})
			l.write(data(8, 0, 0, 1))
			if l.write(c.appends...); c.expired {
				l.p.producers.forget(l.p.producers.slots[7])
			}
			before := l.p.txns.open[7].lateStart
			l.restart()
			if after := l.p.txns.open[7].lateStart; before != c.want || after != c.want {
				t.Errorf("late start %t, and %t after a restart; want %t", before, after, c.want)
			}
		})
	}
}

func TestMarkerOfAPausedProducerOutlastsShortLivedOnes(t *testing.T) {
	const markersMax = 16
	l := newReplicatedLog(t, Options{ProducersMax: markersMax})
	l.write(data(7, 2, 0, 3), abort(7, 2, 3))
	for id := range int64(4 * markersMax) {
		l.write(abort(100+id, 0, 1))
	}
	l.write(data(7, 2, 1, 5))
	next := l.role
	next.Epoch++
	l.assume(next)
	l.write(withHistory(abort(7, 2, 5), 2, 3))
	for id := range int64(4 * markersMax) {
		l.write(abort(200+id, 0, 2))
	}
	if got := len(l.p.txns.markers); got > markersMax {
		t.Errorf("%d markers are kept", got)
	}
}
