package security

import (
	"errors"
	"hash/maphash"
	"maps"
	"math"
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
	// quotaWindow is the longest that a debt of bytes outlasts the usage that caused it.
	quotaWindow = 30 * time.Second
	// requestWindow is the same for request time. That quota also pauses heartbeats, so as in Kafka its pause is far shorter than a session.
	requestWindow = time.Second
	// countedDebtMax is the same for topic changes, connections and tokens. Kafka, too, forgives no topic changes.
	countedDebtMax = time.Hour
	// A producer that waits for the backlog does so for at most backlogMax, and at most backlogSharesMax times the cost of
	// its own request, so that the large requests of others do not hold up small ones.
	backlogMax       = 2 * time.Minute
	backlogSharesMax = 256
	bucketsMax       = 100_000
)

// A charge is rejected while the debt exceeds its tolerance.
const (
	noDebt  time.Duration = 0
	anyDebt time.Duration = math.MaxInt64
	// laterDebt tolerates what others have added since the first rejection; see bucket.turn.
	laterDebt time.Duration = -1
)

// ErrQuota is returned by Reserve.
var ErrQuota = errors.New("security: the quota is exceeded")

// bucket is the account of the clients that share a limit. They are in debt while paid lies in the future.
//
// A Produce request is read before it can be charged, so only pauses slow producers down. If many of them send large
// requests, pauses of one window are too short for that. backlog therefore keeps the usage that does not fit into
// the window, and is forgiven as soon as the debt is paid.
type bucket struct {
	paid, backlog time.Time
	// turn is when the debt that caused a rejection by Spend is paid, or zero. One such request is served from then on.
	// Clients that are paused can keep the debt above zero for ever, and HTTP clients have no session to count their wait.
	turn time.Time
}

// isWindowed reports whether a quota's debt ends with a window. Those are the quotas that pause Kafka clients without rejecting them.
func isWindowed(key string) bool {
	return key == ProduceRate || key == FetchRate || key == RequestPercent
}

// debtMax returns the most that the clients of a quota can owe.
func debtMax(key string) time.Duration {
	switch {
	case key == RequestPercent:
		return requestWindow
	case isWindowed(key):
		return quotaWindow
	}
	return countedDebtMax
}

// wait returns how long a charge with this tolerance must wait, if that is positive.
func (b *bucket) wait(tolerance time.Duration, now time.Time) time.Duration {
	debt := max(b.paid.Sub(now), 0)
	if tolerance != laterDebt {
		return debt - tolerance
	}
	if debt > 0 && b.turn.IsZero() {
		b.turn = b.paid
	}
	return min(debt, b.turn.Sub(now))
}

// add charges a cost and returns how long its client must pause.
func (b *bucket) add(key string, cost time.Duration, now time.Time) time.Duration {
	debt, backlog := max(b.paid.Sub(now), -bursts[key]), b.backlog.Sub(now)
	if debt <= 0 {
		backlog = debt
	}
	debt, backlog = min(debt+cost, debtMax(key)), min(backlog+cost, backlogMax)
	b.paid, b.backlog = now.Add(debt), now.Add(backlog)
	if key == ProduceRate {
		return max(debt, min(backlog, backlogSharesMax*cost))
	}
	return min(debt, quotaWindow)
}

// buckets has a bucket for each client and limit.
type buckets struct {
	stripes stripe.Of[bucketStripe] // by hash, so that different clients rarely share a lock
	count   atomic.Int64
	swept   atomic.Pointer[time.Time]
}

type bucketStripe struct {
	sync.Mutex
	paid map[meta.Quota]bucket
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
		maps.DeleteFunc(b.paid, func(_ meta.Quota, one bucket) bool { return now.Sub(one.paid) > time.Minute })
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
		b.paid = map[meta.Quota]bucket{}
	}
	b.paid[quota] = bucket{}
	return b, quota
}

// charge returns how long the client must pause. If its debt exceeds tolerance, it is rejected and not charged.
func (all *buckets) charge(quota meta.Quota, amount float64, tolerance time.Duration, now time.Time) (time.Duration, error) {
	all.sweep(now)
	b, quota := all.lock(quota)
	defer b.Unlock()
	one := b.paid[quota]
	if wait := one.wait(tolerance, now); wait > 0 {
		b.paid[quota] = one
		return min(wait, quotaWindow), ErrQuota
	}
	if tolerance == laterDebt && amount > 0 {
		one.turn = time.Time{}
	}
	cost := min(amount/quota.Value*float64(time.Second), float64(countedDebtMax))
	pause := one.add(quota.Key, time.Duration(max(cost, -float64(quotaWindow))), now) // negative for a refund
	b.paid[quota] = one
	return pause, nil
}

// endTurn notes that a request which Spend has admitted for free was served.
func (all *buckets) endTurn(quota meta.Quota) {
	b, quota := all.lock(quota)
	defer b.Unlock()
	one := b.paid[quota]
	one.turn = time.Time{}
	b.paid[quota] = one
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
		_ = s.charge(key, clientID, float64(amount), anyDebt)
	}
}

// ChargeTime is Charge for time spent on a request.
func (s *Session) ChargeTime(clientID string, spent time.Duration) {
	if !s.NeedsSASL() {
		_ = s.charge(RequestPercent, clientID, 100*spent.Seconds(), anyDebt)
	}
}

// Reserve is Charge, but rejects a client that is already over its quota.
func (s *Session) Reserve(key, clientID string, amount int) error {
	return s.charge(key, clientID, float64(amount), noDebt)
}

func (s *Session) debit(key, clientID string, amount float64, tolerance time.Duration) (pause time.Duration, err error) {
	if quota := s.quota(key, clientID); quota.Value > 0 {
		pause, err = s.listener.authority.buckets.charge(quota, amount, tolerance, time.Now())
	}
	if pause > 0 {
		s.listener.authority.Metrics.Throttles.Add(1)
	}
	return pause, err
}

func (s *Session) charge(key, clientID string, amount float64, tolerance time.Duration) error {
	pause, err := s.debit(key, clientID, amount, tolerance)
	if err == nil || key != ConnectionRate { // a rejected connection is closed instead
		s.Mute(pause)
	}
	return err
}

// Mute stops reading from the connection for at least pause.
func (s *Session) Mute(pause time.Duration) {
	if longer := pause - s.Throttle(); longer > 0 {
		s.CountPause(longer)
		until := time.Now().Add(pause)
		s.mutedUntil.Store(&until)
		s.conn.Mute(until)
	}
}

// CountPause adds a pause that a frontend makes without muting the connection to the metrics.
func (s *Session) CountPause(pause time.Duration) {
	if pause > 0 {
		s.listener.authority.Metrics.ThrottledMicros.Add(pause.Microseconds())
	}
}

// Throttle returns how much longer the connection is muted.
func (s *Session) Throttle() time.Duration {
	if s == nil || s.mutedUntil.Load() == nil {
		return 0
	}
	return max(time.Until(*s.mutedUntil.Load()), 0)
}
