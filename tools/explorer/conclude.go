package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/pacing"
)

// Patience is counted in rounds, each of which runs the CLI and then pauses in proportion to the time that took. A slow
// machine therefore gets more time, and no verdict follows from a clock alone.
const (
	roundPause = 200 * time.Millisecond
	// remedyRounds without a change pass before the operator acts, and stuckRounds before giving up.
	remedyRounds, stuckRounds = 12, 30
	// After idleRounds without a change, one launch of the CLI stands for that many rounds.
	idleRounds = 3
	// A finding must repeat in this many rounds. A defect may be a failover, so it gets more.
	lossRounds, defectRounds = 6, 30
	checkTimeout             = 10 * time.Second
)

// conclude ends the faults, acts as the operator until status succeeds, and asks the oracle.
func (r *run) conclude() error {
	r.logf("ending all faults")
	if err := r.heal(); err != nil {
		return err
	}
	o := operator{run: r, tried: map[string]int{}}
	var previous string
	seen := map[string]bool{} // brokers without a controller take turns with different statuses, which is no progress
	var suspected []finding
	for unchanged, repeated := 0, 0; ; unchanged++ {
		began := time.Now()
		s := r.status()
		pause := roundPause + min(2*time.Since(began), 2*roundPause)
		if state := r.describe(s); digitless(state) != previous {
			if previous = digitless(state); !seen[previous] {
				seen[previous], unchanged = true, 0
			}
			r.logf("status: healthy=%t %s", s.Healthy, state)
		}
		if s.Healthy {
			clear(seen)
		}
		switch acted, err := o.act(s, unchanged); {
		case err != nil:
			return err
		case acted:
			unchanged, repeated = 0, 0
			clear(seen)
		case s.Healthy:
			end := r.inspect(s)
			findings := r.ledger.judge(end)
			if r.plan.Routine {
				findings = append(findings, r.judgeRoutine(s, end)...)
			}
			if len(findings) == 0 {
				return r.ctx.Err()
			}
			if repeated++; !slices.Equal(classes(findings), classes(suspected)) {
				repeated = 1
				r.logf("suspected: %v", findings)
			}
			suspected = findings
			if repeated < defectRounds {
				findings = slices.DeleteFunc(slices.Clone(findings), func(f finding) bool { return slices.Contains([]class{falseHealth, skipped, warned, retained}, f.Class) })
			}
			patience := lossRounds
			if s.reports("tier-store-mismatch") { // status fails only once that has lasted
				patience = defectRounds
			}
			if repeated >= patience && len(findings) > 0 && r.status().Healthy {
				r.findings = append(r.findings, findings...)
				return nil
			}
		case unchanged >= stuckRounds:
			r.giveUp(s)
			return nil
		case unchanged >= idleRounds:
			repeated, unchanged, pause = 0, unchanged+idleRounds-1, idleRounds*pause
		default:
			repeated = 0
		}
		if err := pacing.Sleep(r.ctx, pause); err != nil {
			return fmt.Errorf("%w; last status: %s", err, r.describe(s))
		}
	}
}

// digitless hides the counters and times in a status, which change without any progress.
func digitless(text string) string {
	return strings.Map(func(c rune) rune {
		if c >= '0' && c <= '9' {
			return -1
		}
		return c
	}, text)
}

func classes(findings []finding) (list []class) {
	for _, f := range findings {
		list = append(list, f.Class)
	}
	return list
}

// giveUp judges a cluster that stays unhealthy. It is stuck if nothing is lost.
func (r *run) giveUp(s status) {
	findings := r.ledger.judge(r.inspect(s))
	if r.ctx.Err() != nil {
		findings = []finding{{inconclusive, r.ctx.Err().Error()}}
	}
	r.findings = append(append(r.findings, findings...), finding{stuck, r.describe(s)})
}

// heal repairs the hardware and the configuration, and starts every node. Destroyed data stays destroyed.
func (r *run) heal() (err error) {
	err = pacing.Sleep(r.ctx, time.Until(r.noticed))
	r.setCuts(nil)
	for _, n := range r.members() {
		n.thaw()
		err = errors.Join(err, os.RemoveAll(n.clockFile()))
		if len(n.settings) > 0 && !r.plan.Routine || n.previous {
			n.stop()
			n.settings, n.previous = nil, false
		}
	}
	unmounted := r.filter(func(n *node) bool { return len(glob(n.dir, "*"+unmountedSuffix)) > 0 })
	if !slices.ContainsFunc(r.plan.Steps, func(s step) bool { return s.Live }) {
		r.halt(unmounted, (*node).kill)
	}
	return errors.Join(err, r.mountLive(unmounted, ""), r.start(r.members()))
}

// inspect reads everything as a client. If status succeeds it also writes everywhere.
func (r *run) inspect(s status) ending {
	if !r.plan.Routine { // there, salvage and holds excuse no loss
		r.noteSalvage(s)
	}
	end := ending{healthy: s.Healthy, served: map[position]mark{}, starts: map[partition]int64{}, state: map[string]mark{}, hidden: map[partition]bool{},
		visible: map[position]bool{}, stable: map[partition]int64{}}
	defect := func(p partition, what string, err error) {
		if err != nil {
			end.defects, end.hidden[p] = append(end.defects, fmt.Sprintf("%v is %s: %s", p, what, oneLine(err.Error()))), true
		}
	}
	defect(metadataLog, "unreadable", r.withClient(checkTimeout, func(ctx context.Context, client *kgo.Client) (err error) {
		end.exists, err = agreedSubjects(ctx, client)
		return err
	}))
	v := r.view()
	if v.MetadataResponse == nil {
		end.defects = append(end.defects, "no broker returns metadata")
		for _, e := range r.ledger.entries {
			end.hidden[e.partition] = true
		}
	}
	for _, p := range r.used(v) {
		var probe int64
		if s.Healthy && r.writable(p) {
			defect(p, "unwritable", r.probe(p, &probe))
		}
		defect(p, "unreadable", r.readAll(p, probe, &end))
		if count := len(v.partitions[p].Replicas); r.plan.topic(p.topic).Factor < 0 && !r.reassigned[p.topic] && count < min(3, len(s.Brokers)) {
			end.defects = append(end.defects, fmt.Sprintf("%v has %d replica(s) on %d brokers", p, count, len(s.Brokers)))
		}
	}
	if _, found := v.topicIDs[r.plan.Topics[0].Name]; found && r.plan.has(Commit) {
		defect(offsetsLog, "unreadable", r.withClient(checkTimeout, func(ctx context.Context, client *kgo.Client) error { return r.readOffsets(ctx, client, &end) }))
	}
	if _, found := v.topicIDs[r.plan.Topics[0].Name]; found && s.Healthy {
		defect(offsetsLog, "unwritable", r.probeCoordinators(v))
	}
	if s.Healthy && (r.plan.has(TakeJobs) || r.plan.has(ResetQueue)) {
		end.queue = r.plan.Topics[0].Name
		r.ledger.checkLags(end, r.queueLags())
		if err := r.drainQueue(end); err != nil {
			end.defects, end.queue = append(end.defects, "the queue fails: "+oneLine(err.Error())), ""
		}
	}
	r.readAdopted(v)
	end.stored = r.copies(r.members())
	end.stored.addTree(r.dir, remoteDir)
	return end
}

// agreedSubjects returns the topics, settings, users and ACLs, if all brokers have the same.
func agreedSubjects(ctx context.Context, client *kgo.Client) (agreed map[string]bool, err error) {
	for _, broker := range client.SeedBrokers() {
		subjects, err := subjectsOf(ctx, broker)
		if err != nil {
			return nil, err
		}
		if agreed != nil && !maps.Equal(agreed, subjects) {
			return nil, errors.New("the brokers have different topics, settings, users or ACLs")
		}
		agreed = subjects
	}
	return agreed, nil
}

// probe writes a record with acks=all. A consumer that reaches its offset has seen everything that is committed.
func (r *run) probe(p partition, offset *int64) error {
	return r.withClient(checkTimeout, func(ctx context.Context, client *kgo.Client) error {
		defer context.AfterFunc(ctx, client.Close)()
		record, err := client.ProduceSync(ctx, &kgo.Record{Topic: p.topic, Partition: p.index, Key: []byte("probe"), Value: []byte("probe")}).First()
		if err == nil {
			*offset = record.Offset
		}
		return err
	}, append(producerOptions(acksAll), kgo.RecordRetries(2))...)
}

// probeCoordinators uses every partition of the internal topics that exist.
func (r *run) probeCoordinators(v view) error {
	return r.withClient(checkTimeout, func(ctx context.Context, client *kgo.Client) (err error) {
		if _, exists := v.topicIDs[offsetsLog.topic]; exists {
			for _, group := range []string{"probe0", "probe1"} { // these hash to different partitions
				err = errors.Join(err, commitOffset(ctx, client, group, r.plan.Topics[0].Name, ""))
			}
		}
		if _, exists := v.topicIDs[transactionLog.topic]; exists && err == nil {
			_, _, err = client.ProducerID(ctx)
		}
		return err
	}, kgo.TransactionalID("probe"))
}

func (r *run) readAll(p partition, atLeast int64, end *ending) error {
	return r.withClient(checkTimeout, func(ctx context.Context, client *kgo.Client) error {
		v, err := viewOf(ctx, client)
		if err != nil {
			return err
		}
		start, err := startOffset(ctx, client, v, p)
		if err != nil {
			return err
		}
		end.starts[p] = start
		next, err := r.fetch(ctx, client, v, p, start, false, func(at position, m mark) { end.served[at] = m })
		if err == nil && next < atLeast {
			return fmt.Errorf("it ends at offset %d, but offset %d is committed", next, atLeast)
		}
		if err != nil || !slices.ContainsFunc(r.ledger.entries, func(e entry) bool { return e.transactional && e.partition == p }) {
			return err
		}
		stable, err := r.fetch(ctx, client, v, p, start, true, func(at position, m mark) {
			end.visible[at] = true
			r.ledger.expose(m, at.offset)
		})
		if err == nil {
			end.stable[p] = stable
		}
		return err
	})
}

// readAdopted counts what is served under another name as salvage.
func (r *run) readAdopted(v view) {
	for p := range v.partitions {
		if !slices.Contains(r.adopted, p.topic) {
			continue
		}
		_ = r.withClient(checkTimeout, func(ctx context.Context, client *kgo.Client) error { // what it cannot read stays owed
			start, err := startOffset(ctx, client, v, p)
			if err == nil {
				_, err = r.fetch(ctx, client, v, p, start, false, func(_ position, m mark) {
					e := &r.ledger.entries[m]
					e.salvaged, e.adopted, r.ledger.reported[e.partition] = true, true, true
					e.nameless = e.nameless || slices.Contains(r.nameless, p.topic)
				})
			}
			return err
		})
	}
}

func (r *run) readOffsets(ctx context.Context, client *kgo.Client, end *ending) error {
	for _, group := range groups {
		offsets, err := kadm.NewClient(client).FetchOffsets(ctx, group)
		if err = errors.Join(err, offsets.Error()); err != nil {
			return err
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			eachMark([]byte(o.Metadata), func(m mark, _ int) {
				end.state[group] = m
				r.ledger.commit(m, -1)
			})
		})
	}
	return nil
}
