package security

import (
	"errors"
	"hash/maphash"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/limits"
	"ringlog/internal/base/stripe"
	"ringlog/meta"
)

// The quota keys.
const (
	ProduceRate    = "producer_byte_rate"
	FetchRate      = "consumer_byte_rate"
	RequestPercent = "request_percentage"
	MutationRate   = "controller_mutation_rate"
	ConnectionRate = "connection_creation_rate"
)

// bursts is how much unused time a client can save up.
var bursts = map[string]time.Duration{
	ProduceRate: time.Second / 4, FetchRate: time.Second / 4, RequestPercent: time.Second, MutationRate: 11 * time.Second, ConnectionRate: time.Second,
	tokenRequestRate: time.Minute,
}

const (
	throttleMax = 30 * time.Second
	debtMax     = time.Hour
	bucketsMax  = 100_000
)

// ErrQuota is returned by Reserve.
var ErrQuota = errors.New("security: the quota is exceeded")

// buckets has, for each client and limit, the time until which its usage is paid for.
type buckets struct {
	stripes stripe.Of[bucketStripe] // by hash, so that different clients rarely share a lock
	count   atomic.Int64
	swept   atomic.Pointer[time.Time]
}

type bucketStripe struct {
	sync.Mutex
	paid map[meta.Quota]time.Time
}

var bucketSeed = maphash.MakeSeed()

// sweep drops the idle buckets once a minute.
func (all *buckets) sweep(now time.Time) {
	if last := all.swept.Load(); last != nil && now.Sub(*last) <= time.Minute || !all.swept.CompareAndSwap(last, new(now)) {
		return
	}
	for b := range all.stripes.All {
		b.Lock()
		before := len(b.paid)
		maps.DeleteFunc(b.paid, func(_ meta.Quota, paid time.Time) bool { return now.Sub(paid) > time.Minute })
		all.count.Add(int64(len(b.paid) - before))
		b.Unlock()
	}
}

// lock locks the stripe of a bucket, which it creates if needed. Beyond bucketsMax, new clients share one bucket.
func (all *buckets) lock(quota meta.Quota) (*bucketStripe, meta.Quota) {
	b := all.stripes.At(int(maphash.Comparable(bucketSeed, quota.QuotaEntity) % stripe.Count))
	b.Lock()
	if _, known := b.paid[quota]; known {
		return b, quota
	}
	if all.count.Add(1) > bucketsMax && quota.QuotaEntity != (meta.QuotaEntity{}) {
		limits.QuotaBuckets.Count()
		all.count.Add(-1)
		b.Unlock()
		quota.QuotaEntity = meta.QuotaEntity{}
		return all.lock(quota)
	}
	if b.paid == nil {
		b.paid = map[meta.Quota]time.Time{}
	}
	b.paid[quota] = time.Time{}
	return b, quota
}

// charge returns how long the client must pause. If strict, a client in debt is rejected and not charged.
func (all *buckets) charge(quota meta.Quota, amount float64, strict bool, now time.Time) (time.Duration, error) {
	all.sweep(now)
	b, quota := all.lock(quota)
	defer b.Unlock()
	debt := max(b.paid[quota].Sub(now), -bursts[quota.Key])
	if strict && debt > 0 {
		return debt, ErrQuota
	}
	debt = time.Duration(min(float64(debt)+amount/quota.Value*float64(time.Second), float64(debtMax)))
	b.paid[quota] = now.Add(debt)
	return debt, nil
}

// HasQuotas reports whether the cluster has any quota.
func (s *Session) HasQuotas() bool { return s != nil && len(s.access().Quotas) > 0 }

// HasQuota reports whether a limit applies to the client.
func (s *Session) HasQuota(key, clientID string) bool { return s.quota(key, clientID).Value > 0 }

// quota returns the most specific limit in Kafka's order, with the entity that shares it. Value is 0 if there is none.
func (s *Session) quota(key, clientID string) meta.Quota {
	const clientIDBytesMax = 1024
	q := meta.Quota{Key: key}
	if !s.HasQuotas() {
		return q
	}
	access := s.access()
	if key == ConnectionRate {
		q.IP = s.address.String()
		if q.Value = access.Quota(q.QuotaEntity, key); q.Value == 0 {
			q.Value = access.Quota(meta.QuotaEntity{IP: meta.QuotaDefault}, key)
		}
		return q
	}
	name, alias := strings.TrimPrefix(s.principal(), userPrefix), strings.TrimPrefix(s.who().alias, userPrefix)
	if clientID == "" || len(clientID) > clientIDBytesMax {
		clientID = meta.QuotaDefault
	}
	for _, user := range [...]string{name, meta.QuotaDefault, ""} {
		for _, client := range [...]string{clientID, meta.QuotaDefault, ""} {
			owner := name
			if q.Value = access.Quota(meta.QuotaEntity{User: user, ClientID: client}, key); q.Value == 0 && user == name && alias != "" {
				owner, q.Value = alias, access.Quota(meta.QuotaEntity{User: alias, ClientID: client}, key)
			}
			if q.Value == 0 {
				continue
			}
			if user != "" {
				q.User = owner
			}
			if client != "" {
				q.ClientID = clientID
			}
			return q
		}
	}
	return q
}

// Charge counts usage and mutes the connection while the client is over its quota.
func (s *Session) Charge(key, clientID string, amount int) {
	if s.HasQuotas() {
		_ = s.charge(key, clientID, float64(amount), false)
	}
}

// ChargeTime is Charge for time spent on a request.
func (s *Session) ChargeTime(clientID string, spent time.Duration) {
	if !s.NeedsSASL() {
		_ = s.charge(RequestPercent, clientID, 100*spent.Seconds(), false)
	}
}

// Reserve is Charge, but rejects a client that is already over its quota.
func (s *Session) Reserve(key, clientID string, amount int) error {
	return s.charge(key, clientID, float64(amount), true)
}

// ChargePush counts fetched bytes that were sent without a request, and returns how long to pause further ones.
func (s *Session) ChargePush(clientID string, bytes int) time.Duration {
	pause, _ := s.debit(FetchRate, clientID, float64(bytes), false)
	if pause > 0 {
		s.listener.authority.Metrics.ThrottledMicros.Add(pause.Microseconds())
	}
	return pause
}

func (s *Session) debit(key, clientID string, amount float64, strict bool) (pause time.Duration, err error) {
	if quota := s.quota(key, clientID); quota.Value > 0 {
		pause, err = s.listener.authority.buckets.charge(quota, amount, strict, time.Now())
	}
	if pause > 0 {
		s.listener.authority.Metrics.Throttles.Add(1)
	}
	return min(pause, throttleMax), err
}

func (s *Session) charge(key, clientID string, amount float64, strict bool) error {
	pause, err := s.debit(key, clientID, amount, strict)
	if pause <= 0 || err != nil && key == ConnectionRate { // a rejected connection is closed instead
		return err
	}
	if longer := pause - s.Throttle(); longer > 0 {
		s.listener.authority.Metrics.ThrottledMicros.Add(longer.Microseconds())
		until := time.Now().Add(pause)
		s.mutedUntil.Store(&until)
		s.conn.Mute(until)
	}
	return err
}

// Throttle returns how much longer the connection is muted.
func (s *Session) Throttle() time.Duration {
	if s == nil || s.mutedUntil.Load() == nil {
		return 0
	}
	return max(time.Until(*s.mutedUntil.Load()), 0)
}

// FetchBytesMax caps a fetch at one burst, so that a throttled consumer reads evenly.
func (s *Session) FetchBytesMax(clientID string, requested int) int {
	if rate := s.quota(FetchRate, clientID).Value; rate > 0 {
		return int(min(float64(requested), rate*bursts[FetchRate].Seconds()+1))
	}
	return requested
}
