package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"log"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/pacing"
)

// topicsPerCommand keeps one command below the partition limit of a CreateTopics request.
const topicsPerCommand = 600

type step struct {
	name string
	run  func(*trial, context.Context) error
}

// steps are in the order in which they run. The first one always does.
var steps = []step{
	{"create", (*trial).create}, {"write", (*trial).write}, {"lag", (*trial).lag}, {"idle", (*trial).rest},
	{"restart-one", (*trial).restartOne}, {"restart-all", (*trial).restartAll}, {"delete", (*trial).deleteAll},
}

func (t *trial) createTopics(ctx context.Context, topics []string) error {
	return t.command(ctx, slices.Concat([]string{"topic", "create", "-p", fmt.Sprint(partitionsPerTopic), "--replication-factor", fmt.Sprint(nodes)}, topics)...)
}

// create ends when every partition returns its end offset, which takes a round trip to its followers.
func (t *trial) create(ctx context.Context) error {
	seconds, cpu, err := t.measure(func() error {
		for topics := range slices.Chunk(t.topics, topicsPerCommand) {
			if err := t.createTopics(ctx, topics); err != nil {
				return err
			}
		}
		for topics := range slices.Chunk(t.topics, topicsPerCommand) {
			if err := t.awaitOffsets(ctx, topics); err != nil {
				return err
			}
		}
		return t.cluster.AwaitInSync(ctx)
	})
	if err != nil {
		return err
	}
	t.record("Creation, s", seconds)
	t.record("Creation, CPU", cpu)
	return t.countLines("ISR removals during creation", isrRemovals...)
}

func (t *trial) awaitOffsets(ctx context.Context, topics []string) error {
	return t.withClient(func(_ *kgo.Client, admin *kadm.Client) error {
		return devcluster.Await(ctx, "the partitions to be usable", func(ctx context.Context) error {
			ends, err := admin.ListEndOffsets(ctx, topics...)
			if err == nil && len(ends) < len(topics) {
				err = fmt.Errorf("%d of %d topics are listed", len(ends), len(topics))
			}
			return errors.Join(err, ends.Error())
		})
	})
}

//go:embed write.py
var writeScript string

// write sends one record to each partition with acks=all.
func (t *trial) write(ctx context.Context) error {
	client, work := "franz-go", func() error { return t.produce(ctx, t.topics) }
	if t.python != "" {
		client, work = "librdkafka", func() error {
			command := exec.CommandContext(ctx, t.python, "-c", writeScript, strings.Join(t.cluster.Brokers(), ","), fmt.Sprint(partitionsPerTopic))
			command.Stdin = strings.NewReader(strings.Join(t.topics, "\n"))
			return runQuietly(command)
		}
	}
	seconds, cpu, err := t.measure(work)
	if err != nil {
		return err
	}
	t.record("One record to each, "+client+", s", seconds)
	t.record("One record to each, "+client+", CPU", cpu)
	resident, err := t.residentMiB()
	if err == nil {
		t.record("Resident memory, MiB", resident)
	}
	return err
}

func (t *trial) produce(ctx context.Context, topics []string) error {
	var records []*kgo.Record
	for _, topic := range topics {
		for partition := range int32(partitionsPerTopic) {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: make([]byte, 100)})
		}
	}
	return t.withClient(func(client *kgo.Client, _ *kadm.Client) error { return client.ProduceSync(ctx, records...).FirstErr() })
}

// lag commits offset 0 in every partition for one group, and runs ringlog lag.
func (t *trial) lag(ctx context.Context) error {
	err := t.withClient(func(_ *kgo.Client, admin *kadm.Client) error {
		for topics := range slices.Chunk(t.topics, 100) {
			var offsets kadm.Offsets
			for _, topic := range topics {
				for partition := range int32(partitionsPerTopic) {
					offsets.AddOffset(topic, partition, 0, -1)
				}
			}
			commit := func(ctx context.Context) error { return admin.CommitAllOffsets(ctx, "readers", offsets) }
			if err := devcluster.Await(ctx, "offsets to be committed", commit); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := t.awaitLagSample(ctx); err != nil {
		return err
	}
	for _, line := range []string{"lag", "lag --json"} {
		if err := pacing.Sleep(ctx, lagCacheWait); err != nil {
			return err
		}
		seconds, _, err := t.measure(func() error {
			return t.command(ctx, append(strings.Fields(line), "--admin", t.cluster.Nodes[0].Admin)...)
		})
		if err != nil {
			return err
		}
		t.record("`"+line+"`, all partitions committed, s", seconds)
	}
	return nil
}

// lagCacheWait lets the broker's cached result expire.
const lagCacheWait = 3 * time.Second

func (t *trial) rest(ctx context.Context) error {
	seconds, cpu, err := t.measure(func() error { return pacing.Sleep(ctx, t.idle) })
	if err == nil {
		t.record("Idle CPU per minute", cpu*60/seconds)
	}
	return err
}

func (t *trial) restartOne(ctx context.Context) error {
	node := t.cluster.Nodes[nodes-1]
	return t.restart(ctx, "one node", node.Stop, node.Start)
}

func (t *trial) restartAll(ctx context.Context) error {
	if err := t.restart(ctx, "all nodes", t.cluster.Stop, t.cluster.Start); err != nil {
		return err
	}
	cpu, err := t.cpuSeconds()
	if err == nil {
		t.record("Restart of all nodes until healthy, CPU", cpu)
	}
	return err
}

func (t *trial) restart(ctx context.Context, what string, stop func() error, start func(context.Context) error) error {
	began := time.Now()
	if err := stop(); err != nil { // the next startup recovers; the last row counts timeouts
		log.Printf("shutdown of %s: %.200s", what, err)
	}
	t.record("Shutdown of "+what+", s", time.Since(began).Seconds())
	began = time.Now()
	if err := start(ctx); err != nil {
		return err
	}
	if err := t.cluster.AwaitInSync(ctx); err != nil {
		return err
	}
	t.record("Restart of "+what+" until healthy, s", time.Since(began).Seconds())
	return nil
}

// deleteAll deletes all topics with one command, then creates a topic and writes to it.
func (t *trial) deleteAll(ctx context.Context) error {
	began := time.Now()
	if err := t.command(ctx, append([]string{"topic", "delete", "--yes"}, t.topics...)...); err != nil {
		return err
	}
	t.record("Deletion of all topics, s", time.Since(began).Seconds())
	began, fresh := time.Now(), []string{"fresh"}
	if err := t.createTopics(ctx, fresh); err != nil {
		return err
	}
	if err := t.produce(ctx, fresh); err != nil {
		return err
	}
	t.record("New topic usable after that, s", time.Since(began).Seconds())
	return nil
}
