package broker_test

import (
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
	"ringlog/meta"
	"ringlog/record"
)

// guardOrders makes "orders" a dead-letter topic under an authorizer. No background scan runs.
func (q queueRig) guardOrders() {
	for _, n := range q.nodes[1:] {
		n.SetCheckCopy(denyCopiesOf(""))
	}
	q.commit(meta.RaiseLevel{Level: meta.LevelMax})
	q.setTopic("orders", "errors.deadletterqueue.group.enable=true")
}

// storeLetter appends the copy of a record without recording its source.
func (q queueRig) storeLetter(topic, source string, offset int, more ...record.Header) {
	var b record.Builder
	b.Reset(record.BuilderOptions{})
	more = append([]record.Header{{Key: []byte(share.HeaderCopied), Value: []byte("true")}}, more...)
	b.Append(time.Now().UnixMilli(), nil, []byte("secret"), append(letterHeaders(source, offset, ""), more...)...)
	batch, _ := b.Build()
	n := q.nodes[q.nodes[1].topic(topic).Partitions[0].Leader]
	q.check(n.send(batch, toTopic(n.topic(topic), 0)).result())
	settle()
}

func TestFetchReturnsLettersOnlyWithRecordedSources(t *testing.T) {
	for node, rack := range map[int32]string{1: "", 3: "rack-3"} {
		withQueue(t, nil, func(q queueRig) {
			n := q.nodes[node]
			q.storeLetter("orders", "jobs", 0)
			q.guardOrders()
			for _, stalled := range []*valve{&q.copySources, &n.metadata} {
				stalled.shut()
				q.expectBatches(n.fetch(0, inRack(rack)))
				pass(4 * time.Second)
				stalled.open()
			}
			q.expectBatches(n.fetch(0, inRack(rack)), 0)
			q.expectSources("orders", "jobs")
			q.copySources.shut()
			q.elect("orders", 2)
			q.expectBatches(q.nodes[2].fetch(0), 0)
		})
	}
}

func TestTieredLettersWaitForTheirSources(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		q := queueRig{clusterRig: c.clusterRig}
		c.check(c.alter("segment.ms=1", "local.retention.bytes=0"))
		q.storeLetter("orders", "jobs", 0)
		q.produce("next segment")
		q.guardOrders()
		if pass(30 * time.Second); c.nodes[1].LocalStart("orders") < 5 {
			c.Fatal("the letter is still local")
		}
		oneBatch := func(f *broker.Fetch) { f.BytesMax = 1 }
		c.copySources.shut()
		c.expectBatches(c.nodes[1].fetch(4, oneBatch))
		c.copySources.open()
		c.expectBatches(c.nodes[1].fetch(4, oneBatch), 4)
		q.expectSources("orders", "jobs")
	})
}

func TestWorkerIsAuthorizedAgainBeforeItLocksLettersOfANewSource(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		w := q.worker(1)
		expect := func(limit, wantParts int, reauthorize bool) {
			q.Helper()
			got := w.Fetch(q.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{q.orders}, RecordsMax: limit, BytesMax: 1 << 20, AuthorizedIndex: q.nodes[1].Image().Index})
			if got.Release(); len(got.Parts) != wantParts || got.Reauthorize != reauthorize {
				q.Fatalf("%d parts, reauthorize: %v", len(got.Parts), got.Reauthorize)
			}
		}
		q.produce("no letter")
		q.storeLetter("orders", "jobs", 0)
		expect(1, 1, false) // caches the letter
		q.guardOrders()
		q.copySources.shut()
		expect(1, 0, false)
		pass(4 * time.Second)
		q.copySources.open()
		expect(1, 0, true)
		q.storeLetter("orders", "other", 0)
		expect(10, 1, false) // a fetch that has a lock reads no further
		expect(10, 0, true)
		w.expect(0, "2-2#1")
	})
}

func TestFetchTracesChainedLetters(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		n := q.nodes[1]
		q.createDeadLetterTopic("dlq.a")
		q.createDeadLetterTopic("dlq.b")
		q.storeLetter("dlq.a", "jobs", 0)
		q.storeLetter("dlq.b", "dlq.a", 0)
		q.storeLetter("orders", "dlq.b", 0)
		q.storeLetter("orders", "dlq.b", 1)  // which does not exist
		q.storeLetter("orders", "orders", 2) // a cycle
		q.guardOrders()
		q.commit(meta.RecordCopySources{Topic: q.orders.Topic, Sources: []string{"dlq.a", "dlq.b", "orders"}})
		q.nodes[3].calls.shut()
		q.expectBatches(n.fetch(0))
		q.nodes[3].calls.open()
		q.expectBatches(n.fetch(0), 0, 1, 2)
		q.expectSources("orders", "dlq.a dlq.b jobs orders untraced:dlq.b untraced:orders")
		q.nodes[3].calls.shut()
		q.expectBatches(n.fetch(0), 0, 1, 2)
	})
}

func TestLetterOfALetterRespectsAnUnrecordedSource(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		q.createDeadLetterTopic("dlq.orders")
		q.storeLetter("orders", "jobs", 0)
		w := q.worker(1)
		w.expect(0, "0-0#1")
		q.guardOrders()
		q.nodes[1].SetCheckCopy(denyCopiesOf("jobs"))
		w.ack(0, 0, share.Reject)
		pass(10 * time.Second)
		if got := q.letters("dlq.orders"); len(got) != 1 || strings.Contains(got[0], "secret") {
			q.Errorf("letters %q", got)
		}
	})
}

func TestFetchThatPredatesTheSettingIsInspected(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.nodes[1].SetCheckCopy(denyCopiesOf(""))
		parked := make(chan fetched, 1)
		go func() { parked <- q.nodes[1].fetch(0, func(f *broker.Fetch) { f.BytesMin, f.Wait = 1, time.Minute }) }()
		settle()
		q.guardOrders()
		q.storeLetter("orders", "jobs", 0)
		q.expectBatches(<-parked, 0)
		q.expectSources("orders", "jobs")
	})
}

func TestUnrelatedMetadataDoesNotStarveWorkersOfLetters(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		w := q.worker(1)
		q.storeLetter("orders", "jobs", 0)
		q.guardOrders()
		for _, unrelated := range []string{"a", "b"} {
			index := q.nodes[1].Image().Index
			q.createDeadLetterTopic(unrelated)
			got := w.Fetch(q.Context(), broker.ShareFetch{Partitions: []broker.SharePartition{q.orders}, RecordsMax: 1, BytesMax: 1 << 20, AuthorizedIndex: index})
			if got.Release(); got.Bytes > 0 {
				return
			}
		}
		q.Error("the worker got no letter after it was authorized again")
	})
}

func TestTraceOfAnExpiredLetterIsNoConsumerLoss(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		n := q.nodes[1]
		q.produce("expires")
		q.storeLetter("orders", "orders", 0)
		_, err := n.DeleteRecords(q.Context(), n.topic("orders"), 0, 1)
		q.check(err)
		q.guardOrders()
		if q.expectBatches(n.fetch(1), 1); n.HasOutOfRangeFetches() {
			q.Error("the trace counts as a consumer whose records were deleted")
		}
	})
}

func TestTraceReadsATopicThatLostTheSetting(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.createDeadLetterTopic("dlq.a")
		q.storeLetter("dlq.a", "jobs", 0)
		q.storeLetter("orders", "dlq.a", 0, record.Header{Key: []byte(share.HeaderPath), Value: []byte("dlq.a")})
		q.setTopic("dlq.a", "errors.deadletterqueue.group.enable=false")
		q.guardOrders()
		q.expectBatches(q.nodes[1].fetch(0), 0)
		q.expectSources("orders", "dlq.a jobs")
	})
}

func TestLetterFromAFormerDeadLetterTopicNamesItsOrigin(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		q.createDeadLetterTopic("dlq.orders")
		q.storeLetter("orders", "jobs", 0)
		q.guardOrders()
		q.expectBatches(q.nodes[1].fetch(0), 0)
		q.setTopic("orders", "errors.deadletterqueue.group.enable=false")
		w := q.worker(1)
		w.expect(0, "0-0#1")
		w.ack(0, 0, share.Reject)
		pass(10 * time.Second)
		if got := q.letters("dlq.orders"); len(got) != 1 || !strings.Contains(got[0], "origin=jobs") {
			q.Errorf("letters %q", got)
		}
		if n := q.nodes[1]; !n.Queues().GuardsLetters(n.topic("orders").Topic) {
			q.Error("clients may write unauthorized origins")
		}
		if q.createTopic(q.nodes[1], "dlq.later", 1); !q.nodes[1].Queues().GuardsLetters(q.nodes[1].topic("dlq.later").Topic) {
			q.Error("clients may write unauthorized letters before the topic has the setting")
		}
	})
}

func TestBrokenChainIsRecordedAsUntraced(t *testing.T) {
	const expired, other, intact = 0, 1, 2
	for name, c := range map[string]struct {
		source        string
		offset        int
		headers, want string
	}{
		"intact":                     {"dlq.a", intact, "path=dlq.a", "dlq.a jobs"},
		"expired":                    {"dlq.a", expired, "path=dlq.a", "dlq.a untraced:dlq.a"},
		"offset reused":              {"dlq.a", other, "path=dlq.a", "dlq.a untraced:dlq.a"},
		"topic deleted":              {"gone", 0, "path=gone", "gone untraced:orders"},
		"topic deleted, no path":     {"dlq.gone", 0, "", "dlq.gone untraced:orders"},
		"no checksum":                {"dlq.a", intact, "copied=false", "dlq.a jobs untraced:orders"},
		"origin named":               {"dlq.a", expired, "path=dlq.a origin=jobs", "dlq.a jobs"},
		"origin has letters":         {"dlq.a", expired, "path=dlq.a origin=dlq.b", "dlq.a dlq.b untraced:dlq.a"},
		"first reveals nothing":      {"dlq.a", expired, "path=dlq.a checksum=7", "dlq.a"},
		"new letter of an old chain": {"dlq.a", expired, "path=b,dlq.a checksum=7", "b dlq.a untraced:dlq.a"},
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, nil, func(q queueRig) {
				q.createDeadLetterTopic("dlq.a")
				q.storeLetter("dlq.a", "payroll", 0)
				q.storeLetter("dlq.a", "public", 0, record.Header{Key: []byte("other")})
				q.storeLetter("dlq.a", "jobs", 0)
				_, err := q.nodes[3].DeleteRecords(q.Context(), q.nodes[3].topic("dlq.a"), 0, expired+1)
				q.check(err)
				var headers []record.Header
				for header := range strings.FieldsSeq(c.headers) {
					key, value, _ := strings.Cut(header, "=")
					headers = append(headers, record.Header{Key: []byte("ringlog.dlq." + key), Value: []byte(value)})
				}
				q.storeLetter("orders", c.source, c.offset, headers...)
				q.guardOrders()
				q.expectBatches(q.nodes[1].fetch(0), 0)
				q.expectSources("orders", c.want)
			})
		})
	}
}
