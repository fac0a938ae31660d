package kafka

// A broker that is cut off from the other nodes still names the leaders and coordinators that it last knew, and has no new
// records for its consumers. Clients keep using a connection that works, and ask another broker only after a disconnect.
// A connection that polls such a broker for cutOffTimeout is therefore closed.
//
// The broker cannot tell whether it is cut off or the last one running, so it still serves new connections, and keeps
// those whose last fetch or produce was useful. It closes one only in place of a request that clients repeat. Earlier
// requests get their responses, and later ones are not executed.

import (
	"cmp"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/record"
)

// cutOffTimeout outlasts the election of a controller, during which a healthy broker may look cut off.
const cutOffTimeout = 5 * time.Second

// backlogTimeout replaces cutOffTimeout after a backlog. The application is still processing what its client has
// prefetched, and some, such as kcat, exit when their last connection closes.
const backlogTimeout = 30 * time.Second

// fetchOutcome says whether a consumer would gain from another broker.
type fetchOutcome int32

const (
	fetchNone      fetchOutcome = iota
	fetchStale                  // another broker may have newer records
	fetchBacklog                // likewise, but this one still had old records to send
	fetchExclusive              // no other broker can lead any of the partitions
)

func outcomeOf(parts []broker.FetchPart) fetchOutcome {
	stale, backlog := len(parts) == 0, false
	for i := 0; i < len(parts) && !(stale && backlog); i++ {
		switch part := &parts[i]; {
		case part.Err != nil || part.Redirected:
			stale = true
		case hasOneCandidate(part):
			// New records keep arriving here. A trickle of them must not keep the consumer from its other partitions.
			backlog = backlog || part.Bytes > part.BytesMax/2
		default:
			stale, backlog = true, backlog || part.Bytes > record.HeaderBytes
		}
	}
	switch {
	case !stale:
		return fetchExclusive
	case backlog:
		return fetchBacklog
	}
	return fetchStale
}

// hasOneCandidate reports whether only one replica is eligible to lead. REQUIRES: the part was served without an error.
func hasOneCandidate(part *broker.FetchPart) bool {
	p := &part.Topic.Partitions[part.Partition]
	return len(p.ISR)+len(p.ELR) == 1
}

var errCutOff = errors.New("kafka: this broker cannot reach the metadata quorum or its replicas")

// cutOffTimer decides when to close one connection.
type cutOffTimer struct {
	// closeAt is 0 unless the broker was cut off at the last request. Owner: Receive.
	closeAt time.Duration
	// working says that the last ShareFetch acquired records. A disconnect would count as their failed delivery.
	working atomic.Bool
	// stored says that the last Produce succeeded for all its partitions.
	stored atomic.Bool
	// fetched is the fetchOutcome of the last Fetch.
	fetched atomic.Int32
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

// expired takes each request of the connection, and reports whether to close the connection instead of serving it.
func (t *cutOffTimer) expired(cutOff bool, key kmsg.Key, client *software, now time.Duration) bool {
	if !cutOff {
		t.closeAt = 0
		return false
	}
	t.closeAt = cmp.Or(t.closeAt, now+cutOffTimeout)
	fetched := fetchOutcome(t.fetched.Load())
	// Ringlog's commands ask each broker in turn anyway, over connections that neither fetch nor produce.
	isCommand := client != nil && client.name == "ringlog"
	stuck := false
	switch key {
	case kmsg.Fetch:
		if fetched == fetchBacklog {
			t.closeAt = now + backlogTimeout
		}
		stuck = fetched == fetchStale
	case kmsg.Metadata:
		useful := fetched == fetchBacklog || fetched == fetchExclusive || t.stored.Load()
		stuck = !useful && !isCommand
	case kmsg.FindCoordinator: // a client that has lost its coordinator may never fetch or produce again
		stuck = !isCommand
	case kmsg.ShareFetch:
		stuck = true
	}
	return stuck && now >= t.closeAt && !t.working.Load()
}
