package main

import (
	"context"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
)

// source is a standalone broker that no event hits. A mirror has the name of the one topic that it copies from there.
type source struct {
	*devcluster.Node
	// attempted is set once a promotion may have stopped the copying.
	attempted bool
}

// startSource uses ports of the cluster's range that no deployment reaches.
func (r *run) startSource(basePort int, t Topic) error {
	c, err := devcluster.New(devcluster.Options{Binary: r.binaries.Current, Dir: filepath.Join(r.dir, "source"), Nodes: 1, BasePort: basePort + devcluster.NodesMax/2,
		MemoryBytes: 2 * devcluster.NodeMemoryMin, Settings: []string{"shards=1", "ringlog.journal.bytes=0", "ringlog.disk.free.min.bytes=0"}})
	if err != nil {
		return err
	}
	r.source.Node = c.Nodes[0]
	r.source.Log = filepath.Join(r.dir, "source.log")
	if err := r.source.Start(r.ctx); err != nil {
		return err
	}
	return r.connect([]string{r.source.Kafka}, remedyTimeout, func(ctx context.Context, client *kgo.Client) error {
		_, err := kadm.NewClient(client).CreateTopic(ctx, t.Partitions, 1, t.configs(), t.Name)
		return err
	})
}

// writeSource must succeed, so that the ledger knows all that the source has.
func (r *run) writeSource(t Topic) error {
	return r.connect([]string{r.source.Kafka}, remedyTimeout, func(ctx context.Context, client *kgo.Client) error {
		defer context.AfterFunc(ctx, client.Close)()
		var records []*kgo.Record
		sent := map[*kgo.Record]mark{}
		for _, index := range t.active() {
			for range recordsPerWrite {
				record, m := r.newRecord(partition{t.Name, index}, 0, idempotent)
				records, sent[record] = append(records, record), m
			}
		}
		err := client.ProduceSync(ctx, records...).FirstErr()
		for record, m := range sent {
			r.ledger.entries[m].offset, r.ledger.entries[m].atSource = record.Offset, true
		}
		return err
	}, producerOptions(idempotent)...)
}

// promote makes the cluster owe every record of the source, if the command succeeds.
func (r *run) promote(s step, patience time.Duration) {
	first := !r.source.attempted
	r.source.attempted = true
	arguments := []string{"mirror", "promote", s.Topic, "--give-up-after", patience.String()}
	if s.Duration > 0 {
		r.command(s.Duration, arguments...)
	}
	if !r.command(patience+commandTimeout, arguments...).ok {
		return
	}
	v := r.view()
	r.ledger.promote(s.Topic, first, func(p partition) int { return len(v.partitions[p].Replicas) })
	r.work(s)
}

// finishMirror promotes a mirror that still copies, or fails it over if it has stopped.
func (o *operator) finishMirror(s status) bool {
	t := o.plan.mirrored()
	switch {
	case !o.plan.has(Mirror):
		return false
	case s.Healthy && !o.ledger.promoted(t.Name) && o.may(1, "promote the mirror"):
		o.promote(step{Action: Promote, Topic: t.Name}, checkTimeout)
	case !s.Healthy && s.reports("mirror-failing") && o.may(1, "fail the mirror over"):
		o.source.attempted = true
		o.command(remedyTimeout, "mirror", "failover", t.Name, "--give-up-after", checkTimeout.String())
	default:
		return false
	}
	return true
}
