package kafka

// A broker that is cut off from the other nodes still names the leaders and coordinators that it last knew, and has no new
// records for its consumers. Clients keep using a connection that works, and ask another broker only after a disconnect.
// A connection that polls such a broker for cutOffTimeout is therefore closed.
//
// The broker cannot tell whether it is cut off or the last one running, so it still serves new connections. It closes one
// only in place of a request that clients repeat. Earlier requests get their responses, and later ones are not executed.

import (
	"cmp"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// cutOffTimeout outlasts the election of a controller, during which a healthy broker may look cut off.
const cutOffTimeout = 5 * time.Second

var errCutOff = errors.New("kafka: this broker cannot reach the metadata quorum or its replicas")

// cutOffTimer decides when to close one connection.
type cutOffTimer struct {
	// closeAt is 0 unless the broker was cut off at the last request. Owner: Receive.
	closeAt time.Duration
	// working says that the last ShareFetch acquired records. A disconnect would count as their failed delivery.
	working atomic.Bool
}

// expired takes each request of the connection, and reports whether to close the connection instead of serving it.
func (t *cutOffTimer) expired(cutOff bool, key kmsg.Key, client *software, now time.Duration) bool {
	if !cutOff {
		t.closeAt = 0
		return false
	}
	t.closeAt = cmp.Or(t.closeAt, now+cutOffTimeout)
	// Ringlog's commands ask each broker in turn anyway, and must keep working on the last one that runs.
	isCommand := client != nil && client.name == "ringlog"
	polls := key == kmsg.Fetch || key == kmsg.ShareFetch || (key == kmsg.Metadata || key == kmsg.FindCoordinator) && !isCommand
	return polls && now >= t.closeAt && !t.working.Load()
}
