package broker_test

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
	"ringlog/meta"
	"ringlog/record"
)

func TestRedriveMarksOutlastFailovers(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		redrive := func(want int) {
			q.Helper()
			done, err := q.nodes[3].Queues().Redrive(q.Context(), queueID, q.orders, share.Redrive{Offsets: []int64{0, 1}, Once: true})
			if q.check(err); done.Revived != want || done.Handled != 2 {
				q.Fatalf("%+v, want %d revived", done, want)
			}
		}
		w := q.worker(1)
		q.produce("a", "b")
		w.expect(0, "0-1#1")
		w.ack(0, 1, share.Reject)
		redrive(2)
		w.expect(0, "0-1#1")
		w.ack(0, 0, share.Accept)
		redrive(0)
		w.ack(1, 1, share.Reject)
		q.elect(meta.OffsetsTopic, 3) // which replays the stored records
		q.elect("orders", 2)
		redrive(1)
		q.worker(2).expect(0, "1-1#1")
	})
}

func TestLetterDoesNotRedriveAnotherRecordAtItsOffset(t *testing.T) {
	withQueue(t, []string{"errors.deadletterqueue.topic.name=dlq.orders"}, func(q queueRig) {
		q.createDeadLetterTopic("dlq.orders", "min.insync.replicas=1")
		q.setTopic("orders", "min.insync.replicas=1")
		q.setTopic(meta.OffsetsTopic, "min.insync.replicas=1")
		n, w := q.nodes[3], q.worker(1)
		produced := binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixMilli()))
		q.produce("a", "b", "c")
		w.expect(0, "0-2#1")
		w.ack(0, 2, share.Reject)
		settle()

		n.frames.shut()
		q.loseLog(n, "orders")
		q.fence(2)
		q.fence(1)
		q.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: q.orders.Topic, Leader: 3, Unclean: true}}})
		q.heal()
		q.check(n.send(keyed("x", "y", "z")).result())
		w = q.worker(3)
		w.expect(time.Minute, "0-2#1")
		w.ack(0, 0, share.Accept)
		w.ack(1, 1, share.Reject)
		settle()

		var letters []share.Source
		f, done := n.NewFetch(), make(chan struct{})
		defer f.Release()
		part := f.Add()
		part.Topic, part.BytesMax, f.BytesMax, f.Done = n.topic("dlq.orders"), 1<<20, 1<<20, func(*broker.Fetch) { close(done) }
		f.Start(q.Context())
		<-done
		eachRecord(f.Parts[0].Batches, func(r *record.Record) {
			var all []record.Header
			headers := r.Headers()
			for h, ok := headers.Next(); ok; h, ok = headers.Next() {
				all = append(all, h)
			}
			letters = append(letters, share.SourceOf(all, func(h record.Header) (string, []byte) { return string(h.Key), h.Value }))
		})
		redrive := func(letters []share.Source, revived int, expired ...int64) {
			q.Helper()
			request := share.Redrive{Once: true, Checksums: map[int64]uint32{}}
			for _, l := range letters {
				request.Offsets, request.Checksums[l.Offset] = append(request.Offsets, l.Offset), l.Checksum
			}
			done, err := n.Queues().Redrive(q.Context(), queueID, q.orders, request)
			if q.check(err); done.Revived != revived || !slices.Equal(done.Expired, expired) {
				q.Errorf("%+v, want %d revived and %v expired", done, revived, expired)
			}
		}
		redrive(letters[3:], 1)          // y
		redrive(letters[:3], 0, 0, 1, 2) // x is finished, y has a mark and z is in flight
		if want := crc32.ChecksumIEEE(append(produced, "avha"...)); letters[0].Checksum != want {
			q.Errorf("checksum %#x, but stored letters have %#x", letters[0].Checksum, want)
		}
	})
}

func TestDryRunCoversMirroredQueues(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		n := q.nodes[2]
		q.commit(meta.PutMirror{Mirror: meta.Mirror{Name: "m", SourceClusterID: "other"}})
		m, _ := n.Image().Mirror("m")
		topic, err := n.PrepareTopic(broker.TopicSpec{Name: "copy", Partitions: 1, ReplicationFactor: 3})
		q.check(err)
		q.commit(meta.AddMirrorTopics{Mirror: "m", MirrorID: m.ID, Create: meta.CreateTopics{Topics: []meta.NewTopic{topic}}, SourceIDs: []meta.TopicID{{1}}})
		q.join("other", "copy")
		expectHandled := func(id meta.TopicID, request share.Redrive, want int) {
			q.Helper()
			done, err := n.Queues().Redrive(q.Context(), queueID, broker.SharePartition{Topic: id}, request)
			if q.check(err); done.Handled != want {
				q.Errorf("%+v, want %d handled", done, want)
			}
		}
		dryRun := share.Redrive{Check: []int64{0}}
		expectHandled(topic.ID, dryRun, 1)
		expectHandled(q.orders.Topic, dryRun, 1)
		expectHandled(topic.ID, share.Redrive{Offsets: []int64{0}}, 1)
	})
}
