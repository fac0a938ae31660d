package replication

import (
	"sync"
	"time"

	"ringlog/meta"
)

// When it confirms its leadership, a leader that is stepping down or withdrawing counts the ELR as possible successors.

// Tickets holds the tickets that the partitions of one request share. The zero value has none. It is safe for concurrent use.
type Tickets struct {
	mu       sync.Mutex
	issuedAt time.Time
	byWorker [WorkersMax]uint64
}

// Ticket returns a Wait.Ticket for a partition, issued no earlier than the first use of t. A request that needs a second
// worker starts the round trips of all, so it waits for two at most. issuedAt is when the last one began.
func (s *Service) Ticket(t *Tickets, topic meta.TopicID, partition int32) (ticket uint64, issuedAt time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	owner := WorkerOf(topic, partition, len(s.workers))
	switch {
	case t.byWorker[owner] != 0:
	case t.byWorker == [WorkersMax]uint64{}:
		t.issuedAt = time.Now()
		s.workers[owner].do(func(n *Node) { t.byWorker[owner] = n.Ticket() })
	default:
		t.issuedAt = time.Now()
		s.Each(func(n *Node) {
			if t.byWorker[n.index] == 0 {
				t.byWorker[n.index] = n.sendTicket()
			}
		})
	}
	return t.byWorker[owner], t.issuedAt // 0 only if that worker is closed, and then Await fails
}

// sendTicket issues a ticket and asks all followers to echo it.
func (n *Node) sendTicket() uint64 {
	for _, l := range n.links {
		if len(l.feeds) > 0 {
			l.pending()
		}
	}
	return n.Ticket()
}
