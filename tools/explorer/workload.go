package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// The name of a subject says what it is.
	userPrefix, allowPrefix, denyPrefix = "user", "allow", "deny"
	// workTimeout bounds a step of the workload. What is not acknowledged by then has an unknown outcome.
	workTimeout     = sessionTimeout
	recordsPerWrite = 4
	largeBytes      = 70 << 10
	segmentAge      = 20 * time.Millisecond
)

var groups = []string{"group1", "group2", "group3"}

// work runs a step of the workload. Faults make many of them fail, which is not a finding.
func (r *run) work(s step) {
	var err error
	switch s.Action {
	case Write:
		err = r.write(s.What)
	case Read:
		err = r.withClient(workTimeout/2, func(ctx context.Context, client *kgo.Client) error {
			return r.read(ctx, client, s.What == readCommitted)
		})
	case TakeJobs:
		err = r.withClient(2*workTimeout, func(ctx context.Context, client *kgo.Client) error {
			return r.takeJobs(ctx, client, func(offset int64) bool { return s.Pick == 0 || offset%int64(1+s.Pick) != 0 })
		})
	case ResetQueue:
		err = r.withClient(2*workTimeout, r.resetQueue)
	case Commit:
		err = r.withClient(workTimeout, r.commitOffsets)
	case Churn:
		err = r.churn()
	case Reassign:
		err = r.withClient(workTimeout, func(ctx context.Context, client *kgo.Client) error { return r.reassign(ctx, client, s) })
	default:
		err = r.withClient(3*workTimeout, func(ctx context.Context, client *kgo.Client) error { return r.change(ctx, kadm.NewClient(client), s) })
	}
	if err != nil {
		r.logf("  %s", oneLine(err.Error()))
	}
}

func producerOptions(mode string) []kgo.Opt {
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0)}
	switch mode {
	case acksOne:
		return append(options, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
	case acksAll:
		return append(options, kgo.DisableIdempotentWrite())
	case transaction, aborted, abandoned:
		return append(options, kgo.TransactionalID("writer"), kgo.TransactionTimeout(2*workTimeout))
	}
	return options
}

// write sends a few records to every partition that has a leader.
func (r *run) write(mode string) error {
	return r.withClient(workTimeout, func(ctx context.Context, client *kgo.Client) error {
		v, err := viewOf(ctx, client)
		if err == nil && transactional(mode) {
			err = client.BeginTransaction()
		}
		if err != nil {
			return err
		}
		var records []*kgo.Record
		sent := map[*kgo.Record]mark{}
		for _, p := range r.used(v) {
			for i := 0; i < recordsPerWrite && v.partitions[p].Leader >= 0 && r.writable(p); i++ {
				record, m := r.newRecord(p, len(v.partitions[p].Replicas), mode)
				r.ledger.entries[m].inSync = len(v.partitions[p].ISR)
				records, sent[record] = append(records, record), m
			}
		}
		defer context.AfterFunc(ctx, client.Close)() // an idempotent producer gives up its records only then
		results := client.ProduceSync(ctx, records...)
		if transactional(mode) {
			if err := results.FirstErr(); err != nil || mode == abandoned {
				return err
			}
			if mode == aborted {
				return client.EndTransaction(ctx, kgo.TryAbort)
			}
			for _, m := range sent {
				r.ledger.entries[m].aborted = false
			}
			if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
				return err
			}
		}
		ranges := map[partition][]int64{}
		for _, result := range results {
			if p := (partition{result.Record.Topic, result.Record.Partition}); result.Err == nil && result.Record.Offset >= 0 {
				r.ledger.acknowledge(sent[result.Record], result.Record.Offset, mode != acksOne || !r.plan.Deployment.clustered())
				ranges[p] = append(ranges[p], result.Record.Offset)
				if first, found := r.unread[p]; !found || result.Record.Offset < first {
					r.unread[p] = result.Record.Offset
				}
			}
		}
		for _, p := range r.used(v) {
			r.logf("  %v: leader %d, ISR %v, acknowledged %v", p, v.partitions[p].Leader, v.partitions[p].ISR, ranges[p])
		}
		return results.FirstErr()
	}, producerOptions(mode)...)
}

func (r *run) writable(p partition) bool {
	return !r.plan.topic(p.topic).Mirrored || r.ledger.promoted(p.topic)
}

// newRecord has its mark in a header, because a tombstone has no value. A bit flip hits the byte after the mark.
func (r *run) newRecord(p partition, replicas int, mode string) (*kgo.Record, mark) {
	t, number := r.plan.topic(p.topic), len(r.ledger.entries)
	e := entry{partition: p, replicas: replicas, transactional: transactional(mode), aborted: transactional(mode)}
	record := &kgo.Record{Topic: p.topic, Partition: p.index, Value: []byte("value")}
	if t.Large {
		record.Value = []byte(strings.Repeat("v", largeBytes))
	}
	if t.Compacted {
		e.key, e.deletes = fmt.Sprint("key", number%7), number%5 == 4
		if e.transactional { // an aborted record replaces nothing
			e.key = fmt.Sprint("unique", number)
		}
		if record.Key = []byte(e.key); e.deletes {
			record.Value = nil
		}
	}
	m := r.ledger.send(e)
	record.Headers = []kgo.RecordHeader{{Key: "id", Value: []byte(m.String() + ".")}}
	return record, m
}

// read is a consumer near the end of each partition. It leaves older records unread, so that corruption stays unnoticed.
func (r *run) read(ctx context.Context, client *kgo.Client, isolated bool) error {
	v, err := viewOf(ctx, client)
	for _, p := range r.used(v) {
		if offset, found := r.unread[p]; found {
			next, fetchErr := r.fetch(ctx, client, v, p, offset, isolated, func(at position, m mark) {
				if r.ledger.commit(m, at.offset); isolated {
					r.ledger.expose(m, at.offset)
				}
			})
			r.unread[p], err = next, errors.Join(err, fetchErr)
		}
	}
	return err
}

// commitOffsets stores a mark as the metadata of an offset in the first topic, which is never deleted.
func (r *run) commitOffsets(ctx context.Context, client *kgo.Client) error {
	for _, group := range groups {
		m := r.ledger.send(entry{partition: offsetsLog, key: group})
		if err := commitOffset(ctx, client, group, r.plan.Topics[0].Name, m.String()); err != nil {
			return err
		}
		r.ledger.acknowledge(m, -1, true)
	}
	return nil
}

func commitOffset(ctx context.Context, client *kgo.Client, group, topic, metadata string) error {
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: 1, LeaderEpoch: -1, Metadata: metadata})
	return kadm.NewClient(client).CommitAllOffsets(ctx, group, offsets)
}

// change alters a topic, user or ACL, and then creates an ACL that is named by the change's mark. The metadata log is
// ordered, so a node whose file has the mark also has the change, even a deletion.
func (r *run) change(ctx context.Context, admin *kadm.Client, s step) error {
	m := r.ledger.send(entry{partition: metadataLog, key: s.Topic + s.What, deletes: s.Action == DeleteTopic || s.Action == Revoke})
	if err := r.apply(ctx, admin, s); err != nil {
		return err
	}
	if err := createACL(ctx, admin, aclFor(m.String())); err != nil {
		return err
	}
	r.ledger.acknowledge(m, -1, true)
	return nil
}

func (r *run) apply(ctx context.Context, admin *kadm.Client, s step) error {
	switch user := strings.HasPrefix(s.What, userPrefix); {
	case s.Action == CreateTopic:
		t := r.plan.topic(s.Topic)
		if t.Partitions == bulkPartitions { // the history goes on while the brokers create the logs
			admin.SetTimeoutMillis(1)
		}
		_, err := admin.CreateTopic(ctx, t.Partitions, t.Factor, t.configs(), t.Name)
		return err
	case s.Action == Promote: // only the mark is left to write
		return nil
	case s.Action == Configure:
		return configure(ctx, admin, s)
	case s.Action == DeleteTopic:
		_, err := admin.DeleteTopic(ctx, s.Topic)
		return err
	case user && s.Action == Grant:
		altered, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: s.What, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "password"}})
		return errors.Join(err, altered.Error())
	case user:
		altered, err := admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: s.What, Mechanism: kadm.ScramSha256}}, nil)
		return errors.Join(err, altered.Error())
	case s.Action == Revoke:
		results, err := admin.DeleteACLs(ctx, aclFor(s.What))
		for _, result := range results {
			if err = errors.Join(err, result.Err); len(result.Deleted) == 0 {
				return errors.New("no ACL was deleted")
			}
		}
		return err
	}
	return createACL(ctx, admin, aclFor(s.What))
}

func (t Topic) configs() map[string]*string {
	configs := map[string]*string{}
	if t.Relaxed {
		configs["flush.messages"] = new("1000")
	}
	if t.Rolling {
		configs["segment.ms"] = new(fmt.Sprint(segmentAge.Milliseconds()))
	}
	if t.Compacted {
		configs["cleanup.policy"], configs["min.cleanable.dirty.ratio"], configs["delete.retention.ms"] = new("compact"), new("0.01"), new("500")
	}
	if t.Tiered {
		configs["remote.storage.enable"], configs["local.retention.bytes"] = new("true"), new("1")
	}
	return configs
}

// aclFor returns the ACL on the group with that name.
func aclFor(name string) *kadm.ACLBuilder {
	acl := kadm.NewACLs().Groups(name).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)
	if grantsAccess(name) {
		return acl.Allow("User:reader").AllowHosts("*")
	}
	return acl.Deny("User:reader").DenyHosts("*")
}

func createACL(ctx context.Context, admin *kadm.Client, acl *kadm.ACLBuilder) error {
	results, err := admin.CreateACLs(ctx, acl)
	for _, result := range results {
		err = errors.Join(err, result.Err)
	}
	return err
}

// reassign shifts each replica of a topic to another broker, and does not wait for the copies.
func (r *run) reassign(ctx context.Context, client *kgo.Client, s step) error {
	v, err := viewOf(ctx, client)
	if err != nil {
		return err
	}
	var request kadm.AlterPartitionAssignmentsReq
	for _, p := range slices.DeleteFunc(r.used(v), func(p partition) bool { return p.topic != s.Topic }) {
		var replicas []int32
		for _, id := range v.partitions[p].Replicas {
			replicas = append(replicas, 1+(id+int32(s.Pick))%int32(r.plan.Deployment.Brokers))
		}
		request.Assign(p.topic, p.index, replicas)
	}
	r.reassigned[s.Topic] = true
	responses, err := kadm.NewClient(client).AlterPartitionAssignments(ctx, request)
	return errors.Join(err, responses.Error())
}

// shutDown stops nodes with SIGTERM. An acks=1 record may be lost with its leader, but not because that leader passed
// over an in-sync replica that had it.
func (r *run) shutDown(nodes []*node) {
	uncommitted := func(e entry) bool { return e.acknowledged && !e.committed }
	if len(nodes) != 1 || nodes[0].frozen || len(r.cuts) > 0 || !slices.ContainsFunc(r.ledger.entries, uncommitted) {
		r.halt(nodes, (*node).stop)
		return
	}
	held := map[int32]marks{}
	for _, n := range r.serving() {
		held[n.ID] = r.copies([]*node{n})
	}
	before := r.view()
	nodes[0].stop()
	after, successors := r.view(), map[int32]marks{}
	for i, e := range r.ledger.entries {
		old, now := before.partitions[e.partition], after.partitions[e.partition]
		if !uncommitted(e) || old.Leader != nodes[0].ID || now.Leader <= 0 || now.Leader == old.Leader {
			continue
		}
		if successors[now.Leader] == nil {
			successors[now.Leader] = r.copies(r.selected([]int32{now.Leader}))
		}
		passedOver := func(id int32) bool { return id != old.Leader && held[id][mark(i)] && slices.Contains(old.ISR, id) }
		r.ledger.entries[i].handedOver = e.handedOver || !successors[now.Leader][mark(i)] && slices.ContainsFunc(now.ISR, passedOver)
	}
}
