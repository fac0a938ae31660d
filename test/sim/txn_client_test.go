package sim

import (
	"errors"
	"fmt"

	"ringlog/engine/replica"
	"ringlog/group/txn"
	"ringlog/record"
	"ringlog/test/kit/simengine"
)

// writesPerTransaction alternate between the two partitions.
const writesPerTransaction = 3

// txnClient runs one transaction after another, and starts over after any rejection.
type txnClient struct {
	*txnScenario
	id        string
	bump      bool // KIP-890: partitions are added implicitly, and every transaction has its own epoch
	producer  txn.Producer
	sequences map[*history]int32
	calls     int
	commits   int64
	idle      bool
}

// call replaces the outstanding request. Copies of earlier ones can still arrive.
func (c *txnClient) call(h *history, serve func(*process, func(*txn.Result)), next func(*txn.Result)) {
	c.calls++
	call := c.calls
	c.insist(h, func() bool { return c.calls == call }, serve, func(r *txn.Result) {
		if c.trace("%s: call %d on %s: %v", c.id, call, h.name, *r); r.Err != nil {
			c.initialize()
		} else {
			next(r)
		}
	})
}

func (c *txnClient) initialize() {
	request := txn.Init{ID: c.id, TimeoutMillis: pick[int32](c.world, 300, 5000, 20_000), Producer: pick(c.world, txn.NoProducer, c.producer)}
	c.call(c.state, func(p *process, respond func(*txn.Result)) {
		p.allocateProducerID(func(id int64) {
			withID := request
			withID.Fresh = &id
			ask(p.coordinators[c.state], &withID, respond)
		})
	}, c.rest)
}

// retire moves to another transactional id, so that no later marker hides what the old one has left open.
func (c *txnClient) retire() {
	c.id, c.producer, c.idle = c.id+"+", txn.NoProducer, false
	c.initialize()
}

func (c *txnClient) rest(r *txn.Result) {
	if c.idle = true; r.Producer != c.producer {
		c.producer, c.sequences = r.Producer, make(map[*history]int32)
	}
}

func (c *txnClient) begin() {
	if !c.idle || c.quiet {
		return
	}
	if c.oneIn(8) {
		c.retire()
		return
	}
	t := &transaction{number: len(c.transactions)}
	c.trace("%s begins transaction %d as %v", c.id, t.number, c.producer)
	if c.idle, c.transactions = false, append(c.transactions, t); c.bump {
		c.write(t, 0)
		return
	}
	request := &txn.Add{ID: c.id, Producer: c.producer, Partitions: []txn.Partition{{Topic: c.data[0].name}, {Topic: c.data[1].name}}}
	c.call(c.state, func(p *process, respond func(*txn.Result)) { c.add(p, request, respond) }, func(*txn.Result) { c.write(t, 0) })
}

func (c *txnClient) write(t *transaction, n int) {
	if n == writesPerTransaction {
		c.end(t, !c.oneIn(4))
		return
	}
	h := c.data[n%2]
	options := record.BuilderOptions{Idempotent: true, Transactional: true, ProducerID: c.producer.ID, ProducerEpoch: c.producer.Epoch, BaseSequence: c.sequences[h]}
	batch := simengine.Batch(options, fmt.Sprint(t.number, "/", n), c.value())
	c.sequences[h]++
	c.owners[string(batch.Payload())] = t
	add := &txn.Add{ID: c.id, Producer: c.producer, Partitions: []txn.Partition{{Topic: h.name}}, VerifyOnly: !c.bump}
	c.call(h, func(p *process, respond func(*txn.Result)) {
		c.appendVerified(p, h, batch, add, func(err error) {
			if !retriable(err) {
				respond(&txn.Result{Err: err})
			}
		})
	}, func(*txn.Result) { c.write(t, n+1) })
	switch { // sometimes it gives up while the batch is in flight
	case !c.oneIn(12):
	case c.oneIn(4):
		c.retire()
	case c.bump:
		c.end(t, false)
	default:
		c.initialize()
	}
}

func retriable(err error) bool {
	return errors.Is(err, replica.ErrNotLeader) || errors.Is(err, replica.ErrUnverified) || errors.Is(err, txn.ErrConcurrent) ||
		errors.Is(err, replica.ErrNotEnoughReplicas) || errors.Is(err, replica.ErrNotEnoughReplicasAfterAppend)
}

func (c *txnClient) end(t *transaction, commit bool) {
	t.commitSent = commit
	request, ended := &txn.End{ID: c.id, Producer: c.producer, Commit: commit, Bump: c.bump}, false
	c.call(c.state, func(p *process, respond func(*txn.Result)) {
		if ended && !c.bump {
			return // before KIP-890 the protocol cannot tell a late EndTxn from that of the next transaction
		}
		c.reach(preparing, commit)
		ask(p.coordinators[c.state], request, func(r *txn.Result) {
			c.reach(prepared, commit && r.Err == nil)
			respond(r)
		})
	}, func(r *txn.Result) {
		if ended, t.committed = true, commit; commit {
			c.commits++
		}
		c.rest(r)
	})
}
