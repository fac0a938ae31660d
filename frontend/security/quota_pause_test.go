package security

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/meta"
)

func TestConnectionThatExceedsTheRateIsAdmittedButMuted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "PLAINTEXT", nil)
		p.limit(meta.QuotaEntity{IP: anyName}, ConnectionRate, 1)
		for i, want := range []time.Duration{0, time.Second} {
			s, conn := p.connectFrom("192.0.2.1:1")
			if err := s.Admit(true); err != nil || max(time.Until(conn.mutedUntil), 0) != want {
				t.Errorf("connection %d: error %v, muted until %v, want a pause of %v", i, err, conn.mutedUntil, want)
			}
		}
	})
}

// Otherwise a client could repeat the rejected request at once on each new connection.
func TestRejectedReservationMutesItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "PLAINTEXT", nil)
		p.limit(meta.QuotaEntity{User: "alice"}, MutationRate, 1)
		first, _ := p.connectAs("alice")
		first.Charge(MutationRate, "", 16) // the burst covers 11
		second, conn := p.connectAs("alice")
		if err := second.Reserve(MutationRate, "", 1); !errors.Is(err, ErrQuota) || time.Until(conn.mutedUntil) != 5*time.Second {
			t.Errorf("error %v, muted until %v, want a pause of 5s", err, conn.mutedUntil)
		}
	})
}
