package security

import "time"

// The fetch quota is checked before records are sent, so it holds for any number of consumers: while they are in debt,
// none gets records. A frontend checks once before it reads, to avoid useless reads, and again when it has the records,
// because consumers that wait for new records all get them at the same moment.
//
// Consumers take turns. The longer one has gone without records, the more debt it may ignore, so it is served before
// those that have waited less. That tolerance is bounded, and so does not raise the long-term rate.
const (
	waitPerTolerance = 32
	toleranceMax     = quotaWindow / 2
)

// FetchBytesMax caps a fetch at one burst, so that a throttled consumer reads evenly.
func (s *Session) FetchBytesMax(clientID string, requested int) int {
	if rate := s.quota(FetchRate, clientID).Value; rate > 0 {
		return int(min(float64(requested), rate*bursts[FetchRate].Seconds()+1))
	}
	return requested
}

// FetchPause returns how long the client must wait before it reads records, or 0.
func (s *Session) FetchPause(clientID string) time.Duration {
	if pause, ok := s.debitInTurn(clientID, 0); !ok {
		return pause
	}
	return 0
}

// SpendFetch charges records that were read, and returns how long the client must wait before it reads again.
// Unless ok, they are not charged and must not be sent.
func (s *Session) SpendFetch(clientID string, bytes int) (pause time.Duration, ok bool) {
	if pause, ok = s.debitInTurn(clientID, bytes); ok {
		s.noteServed(pause)
	}
	return pause, ok
}

// ReserveFetch is FetchPause for a queue, whose records cannot be held back once they are locked. A client that was
// throttled pays a deposit, so that those which return together are not all served. If pause is 0, call SettleFetch.
func (s *Session) ReserveFetch(clientID string, bytesMax int) (deposit int, pause time.Duration) {
	if s.HasQuota(FetchRate, clientID) && s.unservedSince.Load() != nil {
		deposit = bytesMax
	}
	if pause, ok := s.debitInTurn(clientID, deposit); !ok {
		return 0, pause
	}
	return deposit, 0
}

// SettleFetch charges the records that were read after ReserveFetch, and returns how long the client must wait.
func (s *Session) SettleFetch(clientID string, deposit, bytes int) time.Duration {
	pause, _ := s.debit(FetchRate, clientID, float64(bytes-deposit), anyDebt)
	s.noteServed(pause)
	return max(pause, 0)
}

func (s *Session) debitInTurn(clientID string, bytes int) (pause time.Duration, ok bool) {
	if !s.HasQuotas() {
		return 0, true
	}
	tolerance := noDebt
	if since := s.unservedSince.Load(); since != nil {
		tolerance = min(time.Since(*since)/waitPerTolerance, toleranceMax)
	}
	pause, err := s.debit(FetchRate, clientID, float64(bytes), tolerance)
	if err != nil {
		s.unservedSince.CompareAndSwap(nil, new(time.Now()))
	}
	return max(pause, 0), err == nil
}

func (s *Session) noteServed(pause time.Duration) {
	if pause > 0 {
		s.unservedSince.Store(new(time.Now()))
	} else if s.HasQuotas() {
		s.unservedSince.Store(nil)
	}
}
