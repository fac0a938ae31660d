package security

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/meta"
)

// Clients that are paused keep the debt above zero. HTTP clients of the same quota have a new session for each request.
func TestRejectedClientsShareAQuotaWithPausedOnes(t *testing.T) {
	const paused, rejected, rate, size, duration = 4, 3, 500_000, 250_000, 10 * time.Minute
	fetch := func(s *Session) (bool, time.Duration) {
		pause, ok := s.SpendFetch("app", size)
		return ok, pause
	}
	for name, row := range map[string]struct {
		key      string
		paused   func(s *Session) (served bool, pause time.Duration)
		rejected func(s *Session) error
	}{
		"produce": {ProduceRate, func(s *Session) (bool, time.Duration) {
			s.Charge(ProduceRate, "app", size)
			return true, s.Throttle()
		}, func(s *Session) error { return s.Spend(ProduceRate, "app", size) }},
		"read": {FetchRate, fetch, func(s *Session) error {
			if err := s.Spend(FetchRate, "app", 0); err != nil {
				return err
			}
			<-time.After(5 * time.Millisecond)
			return s.Spend(FetchRate, "app", size)
		}},
		"queue": {FetchRate, fetch, func(s *Session) error {
			err := s.Spend(FetchRate, "app", 0)
			if err == nil {
				s.Owe(FetchRate, "app", size)
			}
			return err
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openPort(t, "PLAINTEXT", nil)
			p.limit(meta.QuotaEntity{ClientID: "app"}, row.key, rate)
			began, served := time.Now(), make([]int, paused+rejected)
			var running sync.WaitGroup
			for i := range served {
				s, _ := p.connectAs("alice")
				request := func() (bool, time.Duration) { return row.paused(s) }
				if i >= paused {
					request = func() (bool, time.Duration) {
						over, is := errors.AsType[QuotaError](row.rejected(s.listener.NewHTTPSession("127.0.0.1:1", nil)))
						return !is, over.Pause
					}
				}
				running.Go(func() {
					for time.Since(began) < duration {
						ok, pause := request()
						if ok {
							served[i]++
						}
						<-time.After(pause + time.Duration(i+1)*time.Millisecond)
					}
				})
			}
			running.Wait()
			ofPaused, ofRejected, allowed := 0, 0, int(duration.Seconds())*rate/size
			for i, count := range served {
				if i < paused {
					ofPaused += count
				} else {
					ofRejected += count
				}
			}
			if ofPaused+ofRejected > allowed*102/100 || min(ofPaused, ofRejected) < allowed/10 {
				t.Errorf("%s: paused clients got %d and rejected ones %d of %d requests", name, ofPaused, ofRejected, allowed)
			}
		})
	}
}
