package client

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestConnectionsPingAtTheSameMoments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(fakeNetwork).connect(t, Config{})
		began := time.Now()
		var conns []*conn
		for range 10 { // all within one step, and later than its tolerance
			<-time.After(max(time.Until(began.Add(alignmentStep/2)), time.Millisecond))
			conn, _ := newPool(c.ctx, c, func(*frame) {}).get("a")
			conns = append(conns, conn)
		}
		reads := func() (sum uint64) {
			synctest.Wait()
			for _, conn := range conns {
				sum += conn.reads.Load()
			}
			return sum
		}
		moments, before := 0, reads()
		for time.Since(began) < c.config.BrokerTimeout+time.Second {
			<-time.After(time.Millisecond)
			if now := reads(); now != before {
				moments, before = moments+1, now
			}
		}
		if moments != silenceChecks {
			t.Errorf("the pings of one BrokerTimeout were answered at %d moments, want %d", moments, silenceChecks)
		}
	})
}

func TestAlignmentDoesNotAddUpLateness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct{ late, period, want time.Duration }{
			{0, time.Second, time.Second},
			{time.Millisecond, time.Second, time.Second - time.Millisecond},
			{alignmentStep / 2, time.Second, time.Second + alignmentStep/2},
			{alignmentStep / 2, fencedTimeout, fencedTimeout},
		} {
			<-time.After(time.Until(time.Now().Truncate(time.Second).Add(time.Second + test.late)))
			if got := untilAligned(time.Now(), test.period); got != test.want {
				t.Errorf("%+v: got %v", test, got)
			}
		}
	})
}
