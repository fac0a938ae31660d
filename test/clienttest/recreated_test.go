package clienttest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	native "ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

func TestIdempotentProducerContinuesInARecreatedTopic(t *testing.T) {
	for _, c := range clients {
		if c.name == "kafka-go" { // it has no idempotent producer
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			requireClient(t, c.run)
			broker := ringlogtest.Start(t, ringlogtest.Options{})
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			ringlog := func(arguments ...string) string {
				t.Helper()
				output, err := exec.CommandContext(ctx, ringlogtest.Binary(t), append(arguments, "--brokers", broker.Address)...).Output()
				check(err)
				return string(output)
			}
			send := startPipe(ctx, t, c, broker.Address, "orders")
			for _, values := range []string{"a b c d e f g", "h i j k l m n", "o p q r s t u"} {
				ringlog("topic", "create", "orders", "--partitions", "1", "--if-not-exists")
				send(values)
				stored := ringlog("consume", "orders", "--until", "end")
				if !slices.Equal(strings.Fields(stored), strings.Fields(values)) {
					t.Fatalf("sent %q, stored %q", values, stored)
				}
				ringlog("topic", "delete", "orders", "--yes")
			}
		})
	}
}

// startPipe runs a client's `pipe` command until ctx ends. send returns when the words of its line are acknowledged.
func startPipe(ctx context.Context, t *testing.T, c client, address, topic string, environment ...string) (send func(line string)) {
	producer := exec.CommandContext(ctx, "./"+c.run[0], slices.Concat(c.run[1:], []string{"pipe", address, topic})...)
	producer.Dir, producer.Stderr = *installed, t.Output()
	producer.Env = append(producer.Environ(), environment...)
	input, err := producer.StdinPipe()
	check(t, err)
	output, err := producer.StdoutPipe()
	check(t, err)
	check(t, producer.Start())
	t.Cleanup(func() { _ = producer.Wait() })
	acknowledged := bufio.NewScanner(output)
	return func(line string) {
		t.Helper()
		if fmt.Fprintln(input, line); !acknowledged.Scan() {
			t.Fatalf("the producer failed to deliver %q", line)
		}
	}
}

// These producers address a topic by id, so they may fail records for the old one.
func TestGoProducersContinueInARecreatedTopic(t *testing.T) {
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	franz, franzErr := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.MetadataMinAge(100*time.Millisecond))
	connection, err := native.Dial(ctx, native.Config{Brokers: []string{address}})
	if err := errors.Join(err, franzErr); err != nil {
		t.Fatal(err)
	}
	defer franz.Close()
	defer connection.Close()
	producer, err := connection.NewProducer(ctx, native.ProducerConfig{})
	if err != nil {
		t.Fatal(err)
	}
	admin := kadm.NewClient(franz)
	for topic, send := range map[string]func(topic string) (int64, error){
		"franz-go": func(topic string) (int64, error) {
			record, err := franz.ProduceSync(ctx, &kgo.Record{Topic: topic}).First()
			if err != nil {
				franz.PurgeTopicsFromClient(topic)
			}
			return record.Offset, err
		},
		"native": func(topic string) (int64, error) {
			result, err := producer.Produce(ctx, native.Record{Topic: topic})
			return result.Offset, err
		},
	} {
		for range 2 {
			if _, err := admin.CreateTopic(ctx, 1, 1, nil, topic); err != nil {
				t.Fatal(err)
			}
			for want := range int64(3) {
				got, err := send(topic)
				if want == 0 && (errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, native.ErrUnknownTopic)) {
					t.Logf("%s: %v", topic, err)
					got, err = send(topic)
				}
				if got != want || err != nil {
					t.Fatalf("%s: offset %d, %v; want %d", topic, got, err, want)
				}
			}
			if _, err := admin.DeleteTopic(ctx, topic); err != nil {
				t.Fatal(err)
			}
		}
	}
}
