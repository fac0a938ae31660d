package clientsim

// Transfers that fill a narrow link for longer than a timeout. They have a process of their own after the programs have
// stopped, because the calls of other roles would be right to fail behind them.

import (
	"context"
	"slices"
	"time"

	"ringlog/client"
)

const transferRecordBytes = 120 << 10

// runTransfers REQUIRES a routine seed.
func (w *world) runTransfers() {
	narrow := link{bytesPerSecond: 16 << 10}
	switch {
	case w.cluster.size > 1: // a new leader needs a moment, and is a reason to reconnect
	case w.hasShortSessions(): // each direction takes longer than a session
		w.asNewProcess("transfer", [2]link{narrow, narrow}, func(a *actor) { a.download(a.upload(5)) })
	case w.dice("transfer").chance(25): // the pings of other connections wait for longer than BrokerTimeout
		narrow.deepQueue = true
		w.asNewProcess("transfer", [2]link{up: narrow}, func(a *actor) { a.upload(2) })
	}
}

// upload returns the last record.
func (a *actor) upload(records int) (last *send) {
	s := a.newSender(client.ProducerConfig{ManualPartition: true, Linger: time.Millisecond, DeliveryTimeout: 2 * time.Minute})
	for range records {
		last = s.newSend(outputTopic, transferRecordBytes)
		_ = s.produce(last, withFlush) // the ledger wants it stored
	}
	s.close()
	a.checkConnectionsLasted()
	return last
}

func (a *actor) download(last *send) {
	c := a.newReceiver(client.ConsumerConfig{Topics: []string{outputTopic}})
	defer c.close()
	ctx, cancel := context.WithTimeout(a.ctx, recoveryTime)
	defer cancel()
	for ctx.Err() == nil {
		deliveries, _ := c.poll()
		if slices.ContainsFunc(deliveries, func(d delivery) bool { return d.send == last }) {
			a.checkConnectionsLasted()
			return
		}
	}
	a.world.failf("stuck", "%s has not got record %d over its narrow link in %v", c.name, last.id, recoveryTime)
}
