package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/record"
)

// A full broker has the segments and index entries of terabytes on a small disk: each batch of 69 bytes gets an index
// entry, and stands for one of 4 KiB.
const (
	fullTopic        = "full"
	fullBatchBytes   = 69
	modelBatchBytes  = 4096
	fullSegmentBytes = (1 << 30) / modelBatchBytes * fullBatchBytes
	// batchesBeforeCrash stand for 4 MiB that each partition has appended since its index was saved.
	batchesBeforeCrash = 1024
	// A request has a batch for each of fillWidth partitions, and fillDepth requests are in flight.
	fillWidth, fillDepth = 250, 64
	fullRestarts         = 3
)

// full fills one broker to each size in turn, and measures its memory and its restarts there.
func (t *trial) full(ctx context.Context) error {
	err := t.command(ctx, "topic", "create", fullTopic, "-p", fmt.Sprint(t.partitions), "--replication-factor", "1",
		"--set", "index.interval.bytes=64", "--set", fmt.Sprint("segment.bytes=", fullSegmentBytes))
	if err != nil {
		return err
	}
	if err := t.awaitOffsets(ctx, []string{fullTopic}); err != nil {
		return err
	}
	node, stored := t.cluster.Nodes[0], 0
	for _, gigabytes := range t.stored {
		size := fmt.Sprint(gigabytes, " GB")
		batches := max(int(int64(gigabytes)*1e9/modelBatchBytes)/t.partitions-stored, 0)
		stored += batches + fullRestarts*batchesBeforeCrash
		log.Printf("filling to %s", size)
		if err := errors.Join(t.fill(ctx, batches), t.recordMemory(size+", filled")); err != nil {
			return err
		}
		for range fullRestarts {
			err := errors.Join(t.restart(ctx, size, node.Stop, t.startFull), t.recordMemory(size+", restarted"),
				t.fill(ctx, batchesBeforeCrash), t.restart(ctx, size+" by kill -9", func() error { node.Kill(); return nil }, t.startFull))
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *trial) startFull(ctx context.Context) error {
	if err := t.cluster.Start(ctx); err != nil {
		return err
	}
	return t.awaitOffsets(ctx, []string{fullTopic})
}

// fill appends a number of batches to every partition.
func (t *trial) fill(ctx context.Context, batches int) error {
	now := time.Now().UnixMilli()
	batch := (&kmsg.RecordBatch{Length: fullBatchBytes - record.PrefixBytes, Magic: record.Magic, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: (&kmsg.Record{Length: 7, Value: []byte("x")}).AppendTo(nil)}).AppendTo(nil)
	record.Batch(batch).UpdateCRC()
	return t.withClient(func(client *kgo.Client, admin *kadm.Client) error {
		topics, err := admin.ListTopics(ctx, fullTopic)
		for first := 0; first < t.partitions && err == nil; first += fillWidth {
			topic := kmsg.ProduceRequestTopic{Topic: fullTopic, TopicID: topics[fullTopic].ID}
			for p := first; p < min(first+fillWidth, t.partitions); p++ {
				topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(p), Records: batch})
			}
			var senders sync.WaitGroup
			var failures [fillDepth]error
			for i := range fillDepth {
				senders.Go(func() {
					for n := i; n < batches && failures[i] == nil; n += fillDepth {
						failures[i] = produceOnce(ctx, client, topic)
					}
				})
			}
			senders.Wait()
			err = errors.Join(failures[:]...)
		}
		return err
	})
}

func produceOnce(ctx context.Context, client *kgo.Client, topic kmsg.ProduceRequestTopic) error {
	request := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{topic}}
	response, err := request.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return err
	}
	for _, p := range response.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			return kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return nil
}

// recordMemory records the peak of resident memory, and the heap after a collection.
func (t *trial) recordMemory(when string) error {
	node := t.cluster.Nodes[0]
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", node.PID))
	if err != nil {
		return err
	}
	for _, path := range []string{"/debug/pprof/heap?gc=1&debug=1", "/metrics"} {
		response, err := (&http.Client{Timeout: time.Minute}).Get("http://" + node.Admin + path)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil {
			return err
		}
		text = append(text, body...)
	}
	for _, figure := range []struct {
		row, prefix string
		perMiB      float64
	}{{"Peak resident memory", "VmHWM:", 1 << 10}, {"Live heap", "# HeapAlloc =", 1 << 20}, {"Indexes", "ringlog_engine_index_bytes ", 1 << 20}} {
		_, rest, _ := strings.Cut(string(text), "\n"+figure.prefix)
		line, _, _ := strings.Cut(rest, "\n")
		value, err := strconv.ParseFloat(strings.Trim(line, " \tkB"), 64)
		if err != nil {
			return fmt.Errorf("%s: %w", figure.row, err)
		}
		t.record(figure.row+" at "+when+", MiB", value/figure.perMiB)
	}
	return nil
}
