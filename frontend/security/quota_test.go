package security

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/base/limits"
	"ringlog/meta"
	"ringlog/test/kit/testenv"
)

const anyName = meta.QuotaDefault

func (p *testPort) limit(entity meta.QuotaEntity, key string, value float64) {
	p.alter(meta.AlterAccess{Quotas: []meta.Quota{{QuotaEntity: entity, Key: key, Value: value}}})
}

func TestQuotasApplyInKafkasOrder(t *testing.T) {
	p := openPort(t, "PLAINTEXT", nil)
	s, _ := p.connectAs("alice")
	for i, entity := range []meta.QuotaEntity{ // least specific first
		{ClientID: anyName}, {ClientID: "app"},
		{User: anyName}, {User: anyName, ClientID: anyName}, {User: anyName, ClientID: "app"},
		{User: "alice"}, {User: "alice", ClientID: anyName}, {User: "alice", ClientID: "app"},
	} {
		p.limit(entity, FetchRate, float64(4000*(i+1)))
		if got := s.FetchBytesMax("app", 1<<20); got/1000 != i+1 {
			t.Errorf("%q: a fetch may have %d bytes, want a quarter of %d", entity, got, 4000*(i+1))
		}
	}
}

func TestWhoSharesAQuota(t *testing.T) {
	long := strings.Repeat("x", 2000)
	for _, row := range []struct {
		entity              meta.QuotaEntity
		client, user, other string // alice uses up the quota as client; then user comes as other
		shared              bool
	}{
		{meta.QuotaEntity{User: anyName}, "a", "alice", "b", true},
		{meta.QuotaEntity{User: anyName}, "a", "bob", "a", false},
		{meta.QuotaEntity{ClientID: anyName}, "a", "bob", "a", true},
		{meta.QuotaEntity{ClientID: anyName}, "a", "alice", "b", false},
		{meta.QuotaEntity{ClientID: anyName}, long + "a", "alice", long + "b", true},
		{meta.QuotaEntity{ClientID: anyName}, "", "alice", long, true},
	} {
		p := openPort(t, "PLAINTEXT", nil)
		p.limit(row.entity, MutationRate, 1)
		first, _ := p.connectAs("alice")
		second, _ := p.connectAs(row.user)
		first.Charge(MutationRate, row.client, 3000)
		if err := second.Reserve(MutationRate, row.other, 1); errors.Is(err, ErrQuota) != row.shared {
			t.Errorf("%q, %s as %.9q: %v", row.entity, row.user, row.other, err)
		}
	}
}

func TestPauseFollowsTheDebt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "PLAINTEXT", nil)
		p.limit(meta.QuotaEntity{User: "alice"}, ProduceRate, 1000)
		p.limit(meta.QuotaEntity{User: "alice"}, FetchRate, 1000)
		s, conn := p.connectAs("alice")
		expect := func(label, key string, bytes int, want time.Duration) {
			t.Helper()
			if s.Charge(key, "", bytes); s.Throttle() != want || max(time.Until(conn.mutedUntil), 0) != want {
				t.Errorf("%s: throttled for %v, muted until %v, want %v", label, s.Throttle(), conn.mutedUntil, want)
			}
		}
		expect("one burst", ProduceRate, 250, 0)
		advance(30 * time.Second)
		expect("idle time saves up one burst only", ProduceRate, 2250, 2*time.Second)
		expect("usage during the pause", ProduceRate, 1000, 3*time.Second)
		expect("a shorter pause of another quota", FetchRate, 1250, 3*time.Second)
		expect("a huge request", ProduceRate, 1<<30, backlogMax)
		advance(backlogMax)
		expect("the debt has ended", ProduceRate, 0, 0)
	})
}

func TestRejectedReservationsAreNotCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "PLAINTEXT", nil)
		p.limit(meta.QuotaEntity{User: "alice"}, MutationRate, 1)
		s, _ := p.connectAs("alice")
		first, second := s.Reserve(MutationRate, "", 16), s.Reserve(MutationRate, "", 100)
		if advance(5 * time.Second); first != nil || !errors.Is(second, ErrQuota) || s.Reserve(MutationRate, "", 1) != nil {
			t.Errorf("want only the second reservation rejected, got %v and %v", first, second)
		}
	})
}

func TestConnectionRateIsPerAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPort(t, "PLAINTEXT", nil)
		p.limit(meta.QuotaEntity{IP: anyName}, ConnectionRate, 1)
		p.limit(meta.QuotaEntity{IP: "192.0.2.3"}, ConnectionRate, 4)
		for address, want := range map[string]int{"192.0.2.1:1": 2, "192.0.2.2:1": 2, "192.0.2.3:1": 5} {
			admitted := 0
			for range 10 {
				if s, conn := p.connectFrom(address); s.Admit(true) == nil {
					admitted++
				} else if !conn.mutedUntil.IsZero() {
					t.Error("a rejected connection is muted, which delays closing it")
				}
			}
			if admitted != want {
				t.Errorf("%s: %d connections, want %d", address, admitted, want)
			}
		}
	})
}

func TestUnauthenticatedClientsCannotUseUpAQuota(t *testing.T) {
	p := openPort(t, "SASL_PLAINTEXT", nil)
	p.limit(meta.QuotaEntity{ClientID: "app"}, RequestPercent, 1)
	stranger, _ := p.connect()
	stranger.ChargeTime("app", time.Hour)
	s, _ := p.connectAs("alice")
	if s.ChargeTime("app", 0); s.Throttle() != 0 {
		t.Errorf("throttled for %v", s.Throttle())
	}
}

func TestQuotaStateIsBounded(t *testing.T) {
	testenv.ExpectLimitCount(t, limits.QuotaBuckets, 12)
	b, now := new(buckets), time.Unix(1e9, 0)
	charge := func(client int, amount float64) time.Duration {
		pause, _ := b.charge(meta.Quota{QuotaEntity: meta.QuotaEntity{ClientID: strconv.Itoa(client)}, Key: FetchRate, Value: 1}, amount, anyDebt, now)
		return pause
	}
	stored := func() (count int) {
		for s := range b.stripes.All {
			count += len(s.paid)
		}
		return count
	}
	for client := range bucketsMax + 10 {
		charge(client, 0)
	}
	if charge(-1, 10); stored() > bucketsMax+1 || charge(-2, 0) <= 0 || charge(0, 0) > 0 {
		t.Errorf("%d buckets; clients beyond the limit must share one, and the others keep theirs", stored())
	}
	now = now.Add(2 * time.Minute)
	if charge(0, 0); stored() != 1 {
		t.Errorf("%d buckets after two idle minutes", stored())
	}
}
