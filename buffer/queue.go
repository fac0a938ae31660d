package buffer

// waiter is somebody in Get or GetSparing. served has room for the one buffer (nil: the pool
// was closed) that it ever gets, so that serving never blocks.
type waiter struct {
	order        int
	reserveBytes int64 // what has to stay free beside the block: 0 in Get
	finish       int64 // position in a fair queue
	served       chan *Buffer
	queued       bool
	prev, next   *waiter
}

// waiterQueue is a doubly linked list: the context of any waiter may end.
type waiterQueue struct {
	head, tail *waiter
	clock      int64 // finish of the last waiter that a fair queue has served
}

func (q *waiterQueue) push(w *waiter) { q.insertAfter(q.tail, w) }

// pushFair queues w so that each block size gets an equal share of the bytes served (self-clocked fair queueing).
// Small blocks pass a backlog of large ones, but only until they add up to the next large one.
func (q *waiterQueue) pushFair(w *waiter) {
	w.finish = q.clock
	for peer := q.tail; peer != nil; peer = peer.prev {
		if peer.order == w.order {
			w.finish = peer.finish
			break
		}
	}
	w.finish += 1 << w.order
	prev := q.tail
	for prev != nil && prev.finish > w.finish {
		prev = prev.prev
	}
	q.insertAfter(prev, w)
}

// insertAfter puts w after prev, or first if prev is nil.
func (q *waiterQueue) insertAfter(prev, w *waiter) {
	w.queued, w.prev = true, prev
	if prev == nil {
		w.next, q.head = q.head, w
	} else {
		w.next, prev.next = prev.next, w
	}
	if w.next == nil {
		q.tail = w
	} else {
		w.next.prev = w
	}
}

func (q *waiterQueue) remove(w *waiter) {
	if w.prev == nil {
		q.head = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		q.tail = w.prev
	} else {
		w.next.prev = w.prev
	}
	w.prev, w.next, w.queued = nil, nil, false
}

// headerQueue holds idle headers, oldest first, so that Get allocates only
// when more buffers are held at once than ever before.
type headerQueue struct {
	head, tail *Buffer
	count      int
}

func (q *headerQueue) push(b *Buffer) {
	b.next = nil
	if q.tail == nil {
		q.head = b
	} else {
		q.tail.next = b
	}
	q.tail = b
	q.count++
}

// pop returns the oldest header, leaving those in quarantine alone.
func (q *headerQueue) pop(p *Pool) *Buffer {
	if q.count <= p.quarantine {
		q.grow(p, headerSlabCount)
	}
	b := q.head
	q.head = b.next
	if q.head == nil {
		q.tail = nil
	}
	b.next = nil
	q.count--
	return b
}

func (q *headerQueue) grow(p *Pool, count int) {
	slab := make([]Buffer, count)
	for i := range slab {
		slab[i].pool = p
		q.push(&slab[i])
	}
}
