package kafka

// A broker that is cut off from the other nodes still names the leaders and coordinators that it last knew, and has no new
// records for its consumers. Clients keep using a connection that works, and ask another broker only after a disconnect.
// A connection that polls such a broker for cutOffTimeout is therefore closed.
//
// The broker cannot tell whether it is cut off or the last one running, so it still serves new connections, and keeps
// those whose last fetch or produce was recent and useful. It closes one only in place of a request that clients repeat. Earlier
// requests get their responses, and later ones are not executed.
//
// A disconnect alone may not move a producer of Java or kafka-python: it reconnects to retry its records, and then prefers that
// connection for metadata too. After a rejected Produce, it is told of no leader where this broker needs its followers.
// Other clients are not, because kafkajs and sarama would spend their retries on asking this broker again.

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/record"
)

const cutOffTimeout = broker.CutOffTimeout

// backlogTimeout replaces cutOffTimeout after a backlog. The application is still processing what its client has
// prefetched, and some, such as kcat, exit when their last connection closes.
const backlogTimeout = 30 * time.Second

// upToDateFor is how long a consumer counts as up to date after a response that reached the end of all its partitions.
// The records that it gets meanwhile are new ones, even if a slow disk commits them late, and are no backlog.
const upToDateFor = 30 * time.Second

// positionInterval is how often the responses of a consumer that is up to date are examined.
const positionInterval = time.Second

// usefulTimeout is how long a Produce or Fetch protects its connection at a Metadata request.
const usefulTimeout = 30 * time.Second

// mixedTimeout bounds how long an unreplicated backlog, which may never end, keeps a consumer from its other partitions.
const mixedTimeout = 5 * time.Minute

// fetchOutcome says whether a consumer would gain from another broker.
type fetchOutcome int32

const (
	fetchNone      fetchOutcome = iota
	fetchStale                  // another broker may have newer records
	fetchBacklog                // likewise, but this one still had old records to send
	fetchRecent                 // like fetchBacklog, but the records were new and the consumer was up to date
	fetchMixed                  // like fetchBacklog, but only in partitions that no other broker can lead
	fetchExclusive              // no other broker can lead any of the partitions
)

func outcomeOf(parts []broker.FetchPart) fetchOutcome {
	stale, backlog, mixed := len(parts) == 0, false, false
	for i := 0; i < len(parts) && !(stale && backlog); i++ {
		switch part := &parts[i]; {
		case part.Err != nil || part.Redirected:
			stale = true
		case hasOneCandidate(part):
			// New records keep arriving here. A trickle of them must not keep the consumer from its other partitions.
			mixed = mixed || part.Bytes > part.BytesMax/2
		default:
			stale, backlog = true, backlog || part.Bytes > record.HeaderBytes
		}
	}
	switch {
	case !stale:
		return fetchExclusive
	case backlog:
		return fetchBacklog
	case mixed:
		return fetchMixed
	}
	return fetchStale
}

// hasOneCandidate reports whether only one replica is eligible to lead. REQUIRES: the part was served without an error.
func hasOneCandidate(part *broker.FetchPart) bool {
	p := &part.Topic.Partitions[part.Partition]
	if part.Topic.Config.UncleanLeaderElection {
		return len(p.Replicas) == 1
	}
	return len(p.ISR)+len(p.ELR) == 1
}

var errCutOff = errors.New("kafka: this broker cannot reach the metadata quorum or its replicas")

// cutOffTimer decides when to close one connection.
type cutOffTimer struct {
	// closeAt is 0 unless the broker was cut off at the last request. Owner: Receive.
	closeAt time.Duration
	// backlogUntil postpones the close at Fetch and Metadata. Until mixedUntil, fetchMixed counts as a backlog. Owner: Receive.
	backlogUntil, mixedUntil time.Duration
	// usedAt is when the last Produce or Fetch arrived. Owner: Receive.
	usedAt time.Duration
	// rejected says that a Produce got NOT_LEADER_OR_FOLLOWER since the broker was last connected.
	rejected atomic.Bool
	// working says that the last ShareFetch acquired records. A disconnect would count as their failed delivery.
	working atomic.Bool
	// stored says that the last Produce succeeded for all its partitions.
	stored atomic.Bool
	// fetched is the fetchOutcome of the last Fetch.
	fetched atomic.Int32
	// upToDateUntil is a time.Duration. It applies to a consumer of at most widest partitions, the most that it has fetched.
	upToDateUntil atomic.Int64
	widest        atomic.Int32
}

// noteProduce runs on a shard's thread, so it writes to the session's cache line only on a change.
func (t *cutOffTimer) noteProduce(stored bool) {
	if t.stored.Load() != stored {
		t.stored.Store(stored)
	}
}

// noteFetch takes the parts of a response, or the error of the whole request.
func (t *cutOffTimer) noteFetch(parts []broker.FetchPart, err error) {
	if err != nil {
		parts = nil
	}
	t.fetched.Store(int32(outcomeOf(parts)))
}

// notePosition follows noteFetch, and tracks whether the consumer is up to date. now is when the request arrived.
func (t *cutOffTimer) notePosition(fetch *broker.Fetch, now time.Duration) {
	if width := int32(len(fetch.Parts)); width > t.widest.Load() { // a further partition may have a backlog
		t.widest.Store(width)
		t.upToDateUntil.Store(0)
	}
	remaining := time.Duration(t.upToDateUntil.Load()) - now
	if remaining > 0 {
		t.fetched.CompareAndSwap(int32(fetchBacklog), int32(fetchRecent))
	}
	if remaining < upToDateFor-positionInterval && reachesEnd(fetch) {
		t.upToDateUntil.Store(int64(now + upToDateFor))
	}
}

// reachesEnd reports whether a response serves a partition, and leaves no readable record in any that it serves.
func reachesEnd(fetch *broker.Fetch) (reached bool) {
	for i := range fetch.Parts {
		part := &fetch.Parts[i]
		if part.Err != nil || part.Redirected {
			continue
		}
		end := part.HighWatermark
		if fetch.ReadCommitted {
			end = part.LastStable
		}
		if part.Bytes > part.BytesMax/2 || nextOffset(part) < end { // the first spares a backlog the pass over its batches
			return false
		}
		reached = true
	}
	return reached
}

// nextOffset returns the offset that the consumer will fetch next.
func nextOffset(part *broker.FetchPart) int64 {
	next := part.Offset
	if len(part.Batches) == 0 {
		return next
	}
	for rest := part.Batches[len(part.Batches)-1]; len(rest) >= record.HeaderBytes; {
		batch := record.Batch(rest)
		next = batch.LastOffset() + 1
		rest = rest[min(max(batch.SizeBytes(), record.HeaderBytes), len(rest)):]
	}
	return next
}

// expired takes each request of the connection, and reports whether to close the connection instead of serving it.
func (t *cutOffTimer) expired(cutOff bool, key kmsg.Key, client *software, now time.Duration) bool {
	if key == kmsg.Produce || key == kmsg.Fetch {
		t.usedAt = now
	}
	if !cutOff {
		t.closeAt = 0
		if t.rejected.Load() {
			t.rejected.Store(false)
		}
		return false
	}
	if t.closeAt == 0 {
		t.closeAt, t.backlogUntil, t.mixedUntil = now+cutOffTimeout, 0, now+mixedTimeout
	}
	fetched := t.lastFetch(now)
	// Ringlog's commands ask each broker in turn anyway, over connections that neither fetch nor produce.
	isCommand := client != nil && client.name == "ringlog"
	stuck := false
	switch key {
	case kmsg.Fetch:
		if fetched == fetchBacklog {
			t.backlogUntil = now + backlogTimeout
		}
		stuck = fetched == fetchStale && now >= t.backlogUntil
	case kmsg.Metadata:
		useful := fetched == fetchBacklog || fetched == fetchRecent || fetched == fetchExclusive || t.stored.Load()
		served := useful && now-t.usedAt < usefulTimeout || now < t.backlogUntil
		stuck = (!served || t.rejected.Load()) && !isCommand
	case kmsg.FindCoordinator: // a client that has lost its coordinator may never fetch or produce again
		stuck = !isCommand
	case kmsg.ShareFetch:
		stuck = true
	}
	return stuck && now >= t.closeAt && !t.working.Load()
}

// hidesLeadership reports whether a cut-off broker tells this connection of no leader for the partitions that it rejects.
// The consumers of these clients have their own connections, so they still read from the last running broker.
func (t *cutOffTimer) hidesLeadership(client *software) bool {
	return t.rejected.Load() && client != nil && (client.name == "apache-kafka-java" || client.name == "kafka-python")
}

// lastFetch returns the outcome of the last Fetch, with fetchMixed resolved to fetchBacklog or fetchStale.
func (t *cutOffTimer) lastFetch(now time.Duration) fetchOutcome {
	fetched := fetchOutcome(t.fetched.Load())
	switch {
	case fetched == fetchMixed && now < t.mixedUntil:
		return fetchBacklog
	case fetched == fetchMixed:
		return fetchStale
	case fetched == fetchStale && now >= t.closeAt:
		t.mixedUntil = 0 // the consumer has caught up, so later records are new
	}
	return fetched
}
