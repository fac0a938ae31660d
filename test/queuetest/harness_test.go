package queuetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestMain(m *testing.M) {
	if protocol := os.Getenv(workerVariable); protocol != "" {
		runWorker(protocol, os.Args[1], strings.Split(os.Args[2], ","))
	}
	os.Setenv("GOTMPDIR", testenv.TempRoot())
	ringlogtest.QuickMain(m)
}

// quickSettings allow short locks and make assignments arrive soon.
var quickSettings = []string{"group.share.min.record.lock.duration.ms=100", "group.share.min.heartbeat.interval.ms=100", "group.share.heartbeat.interval.ms=200"}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t testing.TB, brokers string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.MetadataMinAge(metadataAge))...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

// queue is a share group and a topic of the same name, with the dead-letter topic dlq.NAME.
type queue struct {
	testing.TB
	name, brokers string
	kafka         *kgo.Client
}

// newQueue creates a queue that starts at the beginning of its topic.
func newQueue(t testing.TB, name, brokers string, partitions int, settings ...string) *queue {
	q := &queue{t, name, brokers, connect(t, brokers, kgo.DefaultProduceTopic(name))}
	q.run("topic create NAME --partitions " + fmt.Sprint(partitions))
	q.run("topic create dlq.NAME --partitions 1 --replication-factor 1 --config errors.deadletterqueue.group.enable=true")
	q.run("config set group NAME errors.deadletterqueue.topic.name=dlq.NAME errors.deadletterqueue.copy.record.enable=true " + strings.Join(settings, " "))
	q.run("queue reset NAME --topic NAME --to start --execute")
	return q
}

// newQueue sets up the same queue as the function newQueue, with requests instead of four processes.
func (s site) newQueue(t *testing.T, name string, partitions int32, settings ...string) *queue {
	q, ctx := &queue{t, name, s.Address, connect(t, s.Address, kgo.DefaultProduceTopic(name))}, t.Context()
	admin := kadm.NewClient(q.kafka)
	_, err := admin.CreateTopic(ctx, partitions, 1, nil, name)
	check(t, err)
	_, err = admin.CreateTopic(ctx, 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq."+name)
	check(t, err)

	group := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name}
	for _, setting := range append([]string{"errors.deadletterqueue.topic.name=dlq." + name, "errors.deadletterqueue.copy.record.enable=true"}, settings...) {
		key, value, _ := strings.Cut(setting, "=")
		group.Configs = append(group.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	configure := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{group}}
	configured, err := configure.RequestWith(ctx, q.kafka)
	check(t, err)
	check(t, kerr.ErrorForCode(configured.Resources[0].ErrorCode))

	reset := kmsg.AlterShareGroupOffsetsRequest{GroupID: name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: name}}}
	for partition := range partitions {
		reset.Topics[0].Partitions = append(reset.Topics[0].Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: partition})
	}
	check(t, devcluster.Await(ctx, "the queue's start offsets", func(ctx context.Context) error {
		response, err := reset.RequestWith(ctx, q.kafka)
		if err != nil {
			return err
		}
		err = kerr.ErrorForCode(response.ErrorCode)
		for _, topic := range response.Topics {
			for _, p := range topic.Partitions {
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
		return err
	}))
	return q
}

// try runs a ringlog command, in which NAME is the queue, and returns its output, error output and exit code.
func (q *queue) try(line string) (output, errorOutput string, code int) {
	ctx, cancel := context.WithTimeout(q.Context(), devcluster.Timeout)
	defer cancel()
	command := exec.CommandContext(ctx, ringlogtest.Binary(q), append(strings.Fields(strings.ReplaceAll(line, "NAME", q.name)), "--brokers", q.brokers)...)
	var out, errOut strings.Builder
	command.Stdout, command.Stderr = &out, &errOut
	if err := command.Run(); command.ProcessState == nil {
		q.Fatal(err)
	}
	return out.String(), errOut.String(), command.ProcessState.ExitCode()
}

func (q *queue) run(line string) string {
	q.Helper()
	output, errorOutput, code := q.try(line)
	if code != 0 {
		q.Fatalf("%s: exit code %d\n%s%s", line, code, output, errorOutput)
	}
	return output
}

func (q *queue) produce(values ...string) {
	q.Helper()
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, kgo.StringRecord(value))
	}
	check(q, q.kafka.ProduceSync(q.Context(), records...).FirstErr())
}

// await waits until the queue's description is complete and satisfies done.
func (q *queue) await(what string, done func(*queueadmin.Queue) bool) {
	q.Helper()
	check(q, devcluster.Await(q.Context(), what, func(ctx context.Context) error {
		described, err := queueadmin.Describe(ctx, q.kafka, q.name)
		if err == nil && (described.Counts == nil || !done(described)) {
			text, _ := json.Marshal(described)
			err = fmt.Errorf("the queue is %s", text)
		}
		return err
	}))
}

func (q *queue) awaitDrained(partitions int) {
	q.Helper()
	q.await("the queue to drain", func(d *queueadmin.Queue) bool { return d.Drained(q.name, partitions) })
}
