package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
	"ringlog/meta"
	"ringlog/record"
)

func letterHeaders(source string, offset int, message string) (headers []record.Header) {
	for name, value := range map[string]string{share.HeaderTopic: source, share.HeaderPartition: "0", share.HeaderOffset: fmt.Sprint(offset), share.HeaderGroup: "g", share.HeaderMessage: message} {
		headers = append(headers, record.Header{Key: []byte(name), Value: []byte(value)})
	}
	return headers
}

// lettersFrom returns a batch with one letter from each source.
func (q queueRig) lettersFrom(value []byte, message string, sources ...string) record.Batch {
	var b record.Builder
	b.Reset(record.BuilderOptions{Codec: record.CodecGzip})
	for _, source := range sources {
		b.Append(time.Now().UnixMilli(), nil, value, letterHeaders(source, 0, message)...)
	}
	batch, err := b.Build()
	q.check(err)
	return batch
}

func (q queueRig) expectSources(topic, want string) {
	q.Helper()
	pass(30 * time.Second)
	if got := strings.Join(q.nodes[1].Image().RecordedCopySources(topic), " "); got != want {
		q.Errorf("sources of %s: %q, want %q", topic, got, want)
	}
}

func TestSourcesOfEarlierCopiesAreFoundInTheLog(t *testing.T) {
	withQueue(t, copiesToLetters, func(q queueRig) {
		q.createDeadLetterTopic("dlq.orders")
		q.rejectOneJob()
		q.copySources.shut()
		q.nodes[3].StartCopyScan()
		q.expectSources("dlq.orders", "")
		q.copySources.open()
		q.expectSources("dlq.orders", "orders")
		q.commit(meta.RecordCopySources{Topic: q.orders.Topic, Sources: []string{"first"}})
		q.expectSources("dlq.orders", "first orders")
	})
}

func TestClientsAddOnlyBoundedSources(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		n, content := q.nodes[1], []byte("x")
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		n.StartCopyScan()
		q.produce("no letter")
		q.check(n.send(q.lettersFrom(content, "", "copy", "not a name")).result())
		q.check(n.send(q.lettersFrom(nil, "quotes the record", "reason")).result())
		q.check(n.send(q.lettersFrom(nil, share.Letter{Cause: share.Rejected}.Message(), "neither")).result())
		q.expectSources("orders", "")
		q.setTopic("orders", "errors.deadletterqueue.group.enable=true")
		q.expectSources("orders", "copy reason")

		var invented []string
		for i := range 1100 {
			invented = append(invented, fmt.Sprint("t", i))
		}
		q.createTopic(n, "real", 1)
		q.check(n.send(q.lettersFrom(content, "", append(invented, "real")...)).result())
		pass(5 * time.Second)
		if got := n.Image().RecordedCopySources("orders"); len(got) != 1002 || !slices.Contains(got, "untraced:orders") || !slices.Contains(got, "real") {
			q.Errorf("%d sources, want 1000, the topic that exists and one for the rest", len(got))
		}
	})
}

func TestMirrorRecordsSourcesBeforeItAppends(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		n := q.nodes[1]
		n.SetCheckCopy(denyCopiesOf(""))
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.commit(meta.PutMirror{Mirror: meta.Mirror{Name: "m", SourceClusterID: "other"}})
		m, _ := n.Image().Mirror("m")
		topic, err := n.PrepareTopic(broker.TopicSpec{Name: "dlq.m", Partitions: 1, ReplicationFactor: 3, Configs: map[string]string{"errors.deadletterqueue.group.enable": "true"}})
		q.check(err)
		q.commit(meta.AddMirrorTopics{Mirror: "m", MirrorID: m.ID, Create: meta.CreateTopics{Topics: []meta.NewTopic{topic}}, SourceIDs: []meta.TopicID{{1}}})
		if n.topic("dlq.m").Partitions[0].Leader != 1 {
			q.elect("dlq.m", 1)
		}
		log, err := n.MirrorLog(topic.ID, 0, n.topic("dlq.m").Partitions[0].LeaderEpoch)
		q.check(err)
		copyBatch := func(batch record.Batch) error {
			result := make(chan error, 1)
			log.Append([]record.Batch{batch}, func() {}, func(err error) { result <- err })
			return <-result
		}
		letter, later := q.lettersFrom([]byte("x"), "", "jobs"), keyed("later")
		later.SetBaseOffset(1)
		q.copySources.shut()
		if copyBatch(letter) == nil || copyBatch(later) == nil {
			q.Error("a letter without a recorded source was appended or skipped")
		}
		q.copySources.open()
		if copyBatch(letter) == nil {
			q.Error("the mirror waited for the quorum again without a backoff")
		}
		pass(30 * time.Second)
		q.check(copyBatch(letter))
		q.expectSources("dlq.m", "jobs")
	})
}

func TestCopyScanPausesAndResumesUnderANewEpoch(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		step := q.nodes[1].CopyScanner(q.orders)
		expect := func(want int64, reads bool) {
			q.Helper()
			began := time.Now() // the clock is simulated
			if got := step(); got != want || (time.Since(began) > 0) != reads {
				q.Errorf("at %d after %v, want %d and a pause: %v", got, time.Since(began), want, reads)
			}
		}
		q.produce("a", "b")
		expect(2, true)
		q.elect("orders", 3)
		q.elect("orders", 1)
		expect(2, false)
	})
}
