package replica

import (
	"maps"
	"slices"
	"testing"
	"time"
)

func TestMarkersExpireWithTheirProducers(t *testing.T) {
	const start, gone, open, active, recent = 1_700_000_000_000, 1, 2, 3, 4
	p := New(Options{Budget: quietBudget(100).Account("orders-0"), ProducerExpiration: time.Second})
	p.txns.open, p.txns.markers = map[int64]openTxn{open: {}}, map[int64]marker{}
	for _, id := range []int64{gone, open, active} {
		p.txns.setMarker(id, marker{millis: start})
	}
	p.txns.setMarker(recent, marker{millis: start + markerKeepMinMillis + 1})
	for n := range int64(expiredMarkersKept) {
		p.txns.setMarker(-1-n, marker{offset: 1 + n, millis: start})
	}
	p.producers.append(sequenced{producerID: active}, 0, start+2*markerKeepMinMillis)
	for _, step := range []struct {
		nowMillis int64
		want      []int64
	}{
		{0, []int64{gone, open, active, recent}}, // expiry is paused
		{start + markerKeepMinMillis - 1, []int64{gone, open, active, recent}},
		{start + 2*markerKeepMinMillis, []int64{open, active, recent}},
		{start + 2*markerKeepMinMillis + 1000, []int64{open, active, recent}}, // the last producer expires
		{start + 3*markerKeepMinMillis, []int64{open}},
	} {
		p.Sweep(step.nowMillis)
		if got := slices.Sorted(maps.Keys(p.txns.markers))[expiredMarkersKept:]; !slices.Equal(got, step.want) {
			t.Errorf("at %d: markers of %v, want %v", step.nowMillis, got, step.want)
		}
	}
}

// idleForTwoDays returns a log in which producer 7 has ended transaction 3, single-use producers followed, and all have expired.
func idleForTwoDays(t *testing.T, others int64) *replicatedLog {
	l := newReplicatedLog(t, Options{Budget: quietBudget(1000).Account("orders-0")})
	l.write(data(7, 2, 0, 3), endMarker(7, 2, 3, true))
	for id := range others {
		l.write(data(100+id, 0, 0, 1), endMarker(100+id, 0, 1, true))
	}
	if l.p.Sweep((48 * time.Hour).Milliseconds()); len(l.p.producers.slots) > 0 {
		t.Fatal("the producers have not expired")
	}
	return l
}

func TestAbortAfterAPauseAndARestartSetsNothingAside(t *testing.T) {
	for _, others := range []int64{0, 600} {
		l := idleForTwoDays(t, others)
		l.write(withHistory(data(7, 2, 1, 4), 2, 3))
		l.restart()
		l.write(withHistory(abort(7, 2, 4), 2, 3))
	}
}

func TestLostMarkerIsFoundAfterAPause(t *testing.T) {
	l := idleForTwoDays(t, 0)
	l.write(withHistory(data(7, 2, 1, 4), 2, 3))
	l.restart() // without the abort marker of transaction 4
	next := l.produce(withHistory(data(7, 2, 2, 5), 2, 4))
	l.commit()
	l.expect(ErrInvalidTxnState, next)
}

func TestLongTransactionAfterAnExpiredMarkerSurvivesARestart(t *testing.T) {
	l := idleForTwoDays(t, 0)
	clear(l.p.txns.markers)
	for sequence := range int32(8) {
		l.write(withHistory(data(7, 2, 1+sequence, 4), 2, 3), data(8, 0, sequence, 1))
	}
	l.restart()
	l.write(withHistory(data(7, 2, 9, 4), 2, 3))
}
