package replication

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// transactor is a producer that knows the outcome of its transaction in advance.
type transactor struct {
	id               int64
	sequence, serial int32
	abort            bool
}

func (p *transactor) options() record.BuilderOptions {
	return record.BuilderOptions{Idempotent: true, Transactional: true, ProducerID: p.id, BaseSequence: p.sequence}
}

func (p *transactor) write(r *rig, key, value string) {
	r.check(r.result(r.leader().submit(engine.Append{Batch: batchOf(p.options(), key, value), Verified: true, Serial: p.serial})))
	p.sequence++
}

func (p *transactor) end(r *rig) {
	options, kind := p.options(), record.ControlCommit
	if options.Control, options.BaseSequence = true, record.NoSequence; p.abort {
		kind = record.ControlAbort
	}
	var b record.Builder
	b.Reset(options)
	b.AppendEndTransaction(r.millis(), kind, p.serial)
	marker, err := b.Build()
	r.check(err)
	r.produce(marker)
	p.serial++
}

// table returns the last committed value of each key in a replica, and the number of markers that it still has.
func (r *rig) table(h *host) (table map[string]string, markers int) {
	data, err := r.read(h)
	r.check(err)
	var reader record.Reader
	defer reader.Close()
	table = map[string]string{}
	for batch := range batches(data) {
		own := func(a engine.AbortedTxn) bool { return batch.Transactional() && a.ProducerID == batch.ProducerID() }
		if batch.Control() {
			markers++
		} else if !slices.ContainsFunc(h.log.Aborted(nil, batch.BaseOffset(), batch.BaseOffset()+1), own) {
			for reader.Reset(batch); reader.Next(); {
				table[string(reader.Record().Key)] = strings.TrimSpace(string(reader.Record().Value))
			}
		}
	}
	return table, markers
}

// Each replica compacts on its own, while others are absent with half of a transaction.
func TestCompactedReplicasAgreeOnTransactions(t *testing.T) {
	for seed := range uint64(testenv.Volume(3, 60)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newRig(t, engine.LogConfig{SegmentBytes: 4096, Compact: true, TombstoneMillis: 100}, nil)
			random, want := rand.New(rand.NewPCG(seed, 2)), map[string]string{}
			producers, absent := []*transactor{{id: 1}, {id: 2}}, int32(0)
			for n := range 400 {
				switch p := producers[random.IntN(2)]; {
				case n%50 == 10:
					absent = 1 + random.Int32N(3)
					r.cut(absent)
					r.pass(time.Second)
				case n%50 == 49:
					r.start(absent)
					r.converge()
				case random.IntN(4) == 0:
					p.end(r)
					p.abort = random.IntN(2) == 0
				default:
					key := fmt.Sprint(random.IntN(150))
					if p.write(r, key, fmt.Sprintf("%800d", n)); !p.abort {
						want[key] = fmt.Sprint(n)
					}
				}
			}
			for _, p := range producers {
				p.end(r)
			}
			r.pass(2 * time.Second)
			r.converge()
			for _, h := range r.hosts[1:] {
				got, markers := r.table(h)
				if at := h.log.Frontiers(); at.Stable != at.Next || !maps.Equal(got, want) {
					t.Fatalf("broker %d is at %+v and has\n%v, want\n%v", h.id, at, got, want)
				}
				if markers == int(producers[0].serial+producers[1].serial) {
					t.Errorf("no marker expired on broker %d", h.id)
				}
			}
		})
	}
}
