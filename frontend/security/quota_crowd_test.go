package security

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/meta"
)

func TestDebtEndsWithItsWindow(t *testing.T) {
	for _, key := range []string{ProduceRate, FetchRate} {
		synctest.Test(t, func(t *testing.T) {
			p := openPort(t, "PLAINTEXT", nil)
			p.limit(meta.QuotaEntity{ClientID: "app"}, key, 200_000)
			pauseOfNewClient := func(amount int) time.Duration {
				s, _ := p.connectAs("alice")
				s.Charge(key, "app", amount)
				return s.Throttle()
			}
			for range 40 {
				pauseOfNewClient(900_000)
			}
			if pause := pauseOfNewClient(10); pause != quotaWindow {
				t.Errorf("%s: a small request among large ones pauses for %v", key, pause)
			}
			advance(quotaWindow)
			if pause := pauseOfNewClient(200_000); pause != time.Second {
				t.Errorf("%s: a second's worth pauses for %v after the window", key, pause)
			}
		})
	}
}

// A longer pause would keep a member's heartbeats from arriving within its session.
func TestRequestTimePausesForAtMostASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "PLAINTEXT", nil)
		p.limit(meta.QuotaEntity{ClientID: "app"}, RequestPercent, 1)
		for range 200 {
			committer, _ := p.connectAs("alice")
			committer.ChargeTime("app", time.Millisecond)
		}
		member, _ := p.connectAs("alice")
		if member.ChargeTime("app", time.Microsecond); member.Throttle() != time.Second {
			t.Errorf("a heartbeat pauses for %v", member.Throttle())
		}
		worker, _ := p.connectAs("alice")
		if err := worker.Spend(RequestPercent, "app", 0); err != (QuotaError{RequestPercent, time.Second}) {
			t.Errorf("an HTTP request gets %v", err)
		}
		advance(time.Second)
		if member.ChargeTime("app", time.Millisecond); member.Throttle() != 100*time.Millisecond {
			t.Errorf("after the overload, a millisecond at 1 %% pauses for %v", member.Throttle())
		}
	})
}

// Each client repeats a request that costs two seconds of the quota, and waits as long as it is told to.
func TestQuotaHoldsForManyClients(t *testing.T) {
	const clients, rate, size, duration = 60, 500_000, 1_000_000, 20 * time.Minute
	for name, row := range map[string]struct {
		key     string
		request func(s *Session) (served bool, pause time.Duration)
	}{
		"produce": {ProduceRate, func(s *Session) (bool, time.Duration) {
			s.Charge(ProduceRate, "app", size)
			return true, s.Throttle()
		}},
		"fetch": {FetchRate, func(s *Session) (bool, time.Duration) {
			if pause := s.FetchPause("app"); pause > 0 {
				return false, pause
			}
			<-time.After(5 * time.Millisecond) // the read
			pause, ok := s.SpendFetch("app", size)
			return ok, pause
		}},
		"queue": {FetchRate, func(s *Session) (bool, time.Duration) {
			deposit, pause := s.ReserveFetch("app", s.FetchBytesMax("app", size))
			if pause > 0 {
				return false, pause
			}
			<-time.After(5 * time.Millisecond)
			return true, s.SettleFetch("app", deposit, size)
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openPort(t, "PLAINTEXT", nil)
			p.limit(meta.QuotaEntity{ClientID: "app"}, row.key, rate)
			from := time.Now().Add(time.Second) // first requests may all be served
			var running sync.WaitGroup
			served := make([]int, clients)
			for i := range served {
				s, _ := p.connectAs("alice")
				running.Go(func() {
					for time.Since(from) < duration {
						counts := time.Now().After(from)
						ok, pause := row.request(s)
						if ok && counts {
							served[i]++
						}
						<-time.After(pause + time.Millisecond)
					}
				})
			}
			running.Wait()
			total, allowed := 0, int(duration.Seconds())*rate/size
			for _, count := range served {
				total += count
			}
			if total > allowed*102/100 || total < allowed*95/100 || slices.Min(served) < allowed/clients*7/10 {
				t.Errorf("%s: %d requests, want %d shared evenly: %v", name, total, allowed, served)
			}
		})
	}
}
