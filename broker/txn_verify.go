package broker

import (
	"errors"

	"ringlog/broker/internal/transaction"
	"ringlog/engine"
	"ringlog/group/txn"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

func producerOf(batch record.Batch) txn.Producer {
	return txn.Producer{ID: batch.ProducerID(), Epoch: batch.ProducerEpoch()}
}

// unverified is the read-only history of batches that their coordinator has not seen.
var unverified engine.TxnHistory

// opensTransaction returns the producer of a checked batch that would open a transaction in its log, or continue an
// inherited one, if there is one. It also asks the shards to check the latter, because the logs' views can lag.
func (p *Produce) opensTransaction() (producer txn.Producer, opens bool) {
	if len(p.TransactionalID) == 0 {
		return txn.NoProducer, false
	}
	for i := range p.group.Appends {
		a := &p.group.Appends[i]
		if !a.Batch.Transactional() {
			continue
		}
		a.History = &unverified
		if !opens {
			producer = producerOf(a.Batch)
			opens = !a.Log.InTransaction(producer.ID, producer.Epoch) || a.Log.InheritedTransaction(producer.ID)
		}
	}
	return producer, opens
}

// launchVerified launches p in the background after asking the coordinator. Later produces of its connection wait.
// REQUIRES: the caller has borrowed p.Sequence, if there is one.
func (p *Produce) launchVerified(producer txn.Producer) {
	c, s := &p.broker.validationWorkers, p.Sequence
	c.countVerifying(1)
	p.timing.check = stages.Coordinator
	go func() {
		defer c.countVerifying(-1)
		p.verify(producer)
		p.launch()
		if s != nil && !s.giveBack() {
			c.submit(s)
		}
	}()
}

func (c *validationWorkers) countVerifying(change int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.verifying += change
	c.idle.Broadcast()
}

// verify marks the producer's batches as verified, or rejects them.
func (p *Produce) verify(producer txn.Producer) {
	belongs := func(batch record.Batch) bool { return batch.Transactional() && producerOf(batch) == producer }
	add := txn.Add{ID: string(p.TransactionalID), Producer: producer, VerifyOnly: !p.AddPartitions}
	for i, at := range p.partOf {
		if belongs(p.group.Appends[i].Batch) {
			add.Partitions = append(add.Partitions, p.txnPartition(at))
		}
	}
	response, err := p.broker.txns.Verify(p.broker.closing, add)
	if errors.Is(err, ErrUnverified) {
		return // the shard rejects the batches, and keeps later ones from overtaking their retries
	}
	verified := txn.SetOf(response.Verified)
	appends, partOf, asked := p.group.Appends[:0], p.partOf[:0], 0
	for i, at := range p.partOf {
		a := p.group.Appends[i]
		if a.History != nil && belongs(a.Batch) {
			a.History = transaction.History(producer.Epoch, response.Priors, asked)
			asked++
		}
		if a.Verified, a.Serial = belongs(a.Batch), response.Serial; a.Verified && err != nil && !verified[p.txnPartition(at)] {
			p.Parts[at].Err, p.Parts[at].AppendMillis = err, -1
			continue
		}
		// Where every transaction has its own epoch, its first batch has sequence 0 (KIP-890).
		a.StrictSequence = a.Verified && p.AddPartitions && !a.Log.InTransaction(producer.ID, producer.Epoch)
		appends, partOf = append(appends, a), append(partOf, at)
	}
	clear(p.group.Appends[len(appends):])
	p.group.Appends, p.partOf = appends, partOf
}

func (p *Produce) txnPartition(at int) txn.Partition {
	return txn.Partition{Topic: p.Parts[at].Topic.Name, Number: p.Parts[at].Partition}
}
