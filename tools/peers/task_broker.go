package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/pacer"
)

// metric reads a series of a single Ringlog broker.
func (c *cluster) metric(ctx context.Context, name string) (float64, error) {
	values, err := c.metrics(ctx, name)
	if err != nil {
		return 0, err
	}
	return values[0], nil
}

// metrics reads several series at once.
func (c *cluster) metrics(ctx context.Context, names ...string) ([]float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.address(1)+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	values := make([]float64, len(names))
	for i, name := range names {
		_, rest, found := strings.Cut(string(text), "\nringlog_"+name+" ")
		value, _, _ := strings.Cut(rest, "\n")
		if values[i], err = strconv.ParseFloat(value, 64); !found || err != nil {
			return nil, fmt.Errorf("the broker has no metric ringlog_%s", name)
		}
	}
	return values, nil
}

func (c *cluster) withAdmin(use func(*kadm.Client) error) error {
	client, err := kadm.NewOptClient(kgo.SeedBrokers(c.target.Brokers...), kgo.Dialer(c.target.Dial.DialContext), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client)
}

func (c *cluster) setTopicConfig(ctx context.Context, topic, name, value string) error {
	return c.withAdmin(func(admin *kadm.Client) error {
		altered, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
		response, missing := altered.On(topic, nil)
		return cmp.Or(err, missing, response.Err)
	})
}

// awaitEnds returns when every partition of a topic is served.
func (c *cluster) awaitEnds(ctx context.Context, topic string) error {
	return lab.Retry(ctx, func(ctx context.Context) error {
		return c.withAdmin(func(admin *kadm.Client) error {
			ends, err := admin.ListEndOffsets(ctx, topic)
			return cmp.Or(err, ends.Error())
		})
	})
}

func recovery(ctx context.Context, t *taskRun) error {
	partitions, journalMiB := pick(t.profile, 10, 2000, 10_000), pick(t.profile, 8, 512, 512)
	t.describe("SIGKILL under load, %d partitions, when half of a %d MiB journal is in use or after 10s. The kernel's caches stay warm", partitions, journalMiB)
	w, err := lab.Load("partitions", fmt.Sprint("partitions=", partitions), "producers=4", "depth=256", "retention_bytes=0", "topic_config=[]")
	if err != nil {
		return err
	}
	return t.withBroker(ctx, fmt.Sprintf("ringlog.journal.bytes=%dMiB", journalMiB), func(c *cluster) error {
		return lab.WithTopic(ctx, w, c.target, func(job lab.Job) error {
			for range t.rounds {
				if err := c.awaitEnds(ctx, job.Topic); err != nil {
					return err
				}
				used, err := c.killUnderLoad(ctx, job, float64(journalMiB<<19))
				if err != nil {
					return err
				}
				began := time.Now()
				if err := c.restart(ctx); err != nil {
					return err
				}
				if err := c.awaitEnds(ctx, job.Topic); err != nil {
					return err
				}
				t.add("Crash recovery, seconds until every partition is served", time.Since(began).Seconds())
				t.add("Crash recovery, journal in use, MB", used/1e6)
			}
			return nil
		})
	})
}

// killUnderLoad returns the bytes of the journal that were in use.
func (c *cluster) killUnderLoad(ctx context.Context, job lab.Job, journalBytes float64) (used float64, err error) {
	const limit = 10 * time.Second
	load, stop := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	defer func() { stop(nil); <-ended }()
	job.Length = 2 * limit
	go func() {
		defer close(ended)
		stop(job.Driver.Produce(load, job))
	}()
	for began := time.Now(); used < journalBytes && time.Since(began) < limit; {
		if pacer.Sleep(load, 50*time.Millisecond) != nil {
			return 0, context.Cause(load)
		}
		if used, err = c.metric(ctx, "engine_journal_used_bytes"); err != nil {
			return 0, err
		}
	}
	if err := syscall.Kill(c.target.PIDs[0], syscall.SIGKILL); err != nil {
		return 0, err
	}
	c.processes.Wait()
	return used, nil
}

// restart starts a single broker again after its exit, and returns when it accepts connections.
func (c *cluster) restart(ctx context.Context) error {
	c.alive, c.terminate = context.WithCancelCause(context.WithoutCancel(ctx))
	c.target.PIDs = nil
	if err := c.spawn(c.log, c.command[0], c.command[1:]...); err != nil {
		return err
	}
	for c.alive.Err() == nil && pacer.Sleep(ctx, 5*time.Millisecond) == nil {
		if connection, err := net.Dial("tcp", c.address(0)); err == nil {
			return connection.Close()
		}
	}
	return cmp.Or(context.Cause(c.alive), context.Cause(ctx))
}

func compaction(ctx context.Context, t *taskRun) error {
	records := pick(t.profile, 20_000, 2_500_000, 4_000_000)
	t.describe("%d MB of 1,000-byte records, four per key, in 8 partitions, while a producer sends 20 MB/s to another topic for %v", records/1000, t.length())
	keyed, err := lab.Load("bulk", "partitions=8", "retention_bytes=0", fmt.Sprintf(`topic_config=["segment.bytes=%d"]`, pick(t.profile, 1, 8, 16)<<20))
	if err != nil {
		return err
	}
	paced, err := lab.Load("tail", "groups=0", "rate=20000", "warm_up=100ms", fmt.Sprint("duration=", t.length()))
	if err != nil {
		return err
	}
	return t.withBroker(ctx, "log.cleaner.backoff.ms=50", func(c *cluster) (err error) {
		for round := 0; round < t.rounds && err == nil; round++ {
			err = lab.WithTopic(ctx, keyed, c.target, func(job lab.Job) error {
				if err := fillKeys(ctx, job, records); err != nil {
					return err
				}
				return t.compact(ctx, c, job.Topic, paced)
			})
		}
		return err
	})
}

func fillKeys(ctx context.Context, job lab.Job, records int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(job.Brokers...), kgo.DefaultProduceTopic(job.Topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	first, value := kgo.AbortingFirstErrPromise(client), make([]byte, 1000)
	for range records {
		client.Produce(ctx, &kgo.Record{Key: strconv.AppendInt(nil, rand.Int64N(int64(records/4)), 10), Value: value}, first.Promise())
	}
	return first.Err()
}

// compact measures a producer before and during the compaction of a topic, and then the rest of the compaction alone.
func (t *taskRun) compact(ctx context.Context, c *cluster, topic string, paced lab.Workload) error {
	const readBytes, quiet = "engine_compaction_read_bytes_total", 500 * time.Millisecond
	alone, err := lab.Run(ctx, paced, c.target, func(string) {})
	if err != nil {
		return err
	}
	before, err := c.metric(ctx, readBytes)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := c.setTopicConfig(ctx, topic, "cleanup.policy", "compact"); err != nil {
		return err
	}
	beside, err := lab.Run(ctx, paced, c.target, func(string) {})
	if err != nil {
		return err
	}
	during, err := c.metric(ctx, readBytes)
	idle := time.Now()
	after, progressed := during, idle
	for err == nil && time.Since(progressed) < quiet && pacer.Sleep(ctx, 20*time.Millisecond) == nil {
		var now float64
		if now, err = c.metric(ctx, readBytes); now > after {
			after, progressed = now, time.Now()
		}
	}
	if err == nil && after == before {
		return errors.New("nothing was compacted")
	}
	if err != nil {
		return err
	}
	if after == during {
		t.warn("compaction ended before the producer, so the latency during it and its rate are understated")
	}
	t.warn(append(alone.Notes, beside.Notes...)...)
	t.addLatency("Producer without compaction", alone.Produce.Latency)
	t.addLatency("Producer during compaction", beside.Produce.Latency)
	t.add("Compaction reads with the producer, MB/s", (during-before)/1e6/idle.Sub(began).Seconds())
	t.add("Compaction reads on an idle broker, MB/s", (after-during)/1e6/progressed.Sub(idle).Seconds())
	return nil
}

var loggedError = regexp.MustCompile(`.*level=ERROR.*`)

func (o *options) millionWorkload() (lab.Workload, error) {
	length := pick(o.profile, "rate=2000 warm_up=0s duration=200ms", "warm_up=8s duration=1m", "warm_up=15s duration=1m")
	return lab.Load("million", append(strings.Fields(recycledBlocks+" "+length), o.overrides...)...)
}

// millionInMemory shows what the broker sustains when the disk is not the limit.
func millionInMemory(ctx context.Context, t *taskRun) error {
	w, err := t.millionWorkload()
	if err != nil {
		return err
	}
	t.describe("%s on tmpfs; %s", w.Title(), w.Caption())
	return t.withBroker(ctx, "", func(c *cluster) error {
		for range t.rounds {
			result, err := lab.Run(ctx, w, c.target, progress("million on tmpfs"))
			if err != nil {
				return err
			}
			t.add("A million records/s on tmpfs, MB/s", float64(result.Produce.Bytes)/result.Seconds/1e6)
			t.addLatency("A million records/s on tmpfs", result.Produce.Latency)
			t.warn(result.Notes...)
		}
		return nil
	})
}

// soak compares the first and last sixth of a long run, and fails if the broker reports any fault.
func soak(ctx context.Context, t *taskRun) error {
	w, err := lab.Load("bulk", append([]string{"producers=4", "depth=32", fmt.Sprint("rate=", pick(t.profile, 2000, 200_000, 200_000)),
		"warm_up=" + pick(t.profile, "0s", "30s", "30s"), "duration=" + pick(t.profile, "2s", "1m", "30m")}, t.overrides...)...)
	if err != nil {
		return err
	}
	t.describe("%s; %s", w.Title(), w.Caption())
	return t.withBroker(ctx, "", func(c *cluster) error {
		result, err := lab.Run(ctx, w, c.target, progress("soak"))
		if err != nil {
			return err
		}
		count := max(1, len(result.Series)/6)
		for i, window := range [][]lab.Sample{result.Series[:count], result.Series[len(result.Series)-count:]} {
			name := fmt.Sprintf("%s %d s", []string{"First", "Last"}[i], count)
			for _, s := range window {
				t.addLatency(name, s.Produce.Latency)
				t.add(name+", broker CPU cores", s.Brokers[0].CPUSeconds/s.Seconds)
				t.add(name+", broker RSS MB", float64(s.Brokers[0].RSSBytes)/1e6)
			}
		}
		t.warn(result.Notes...)
		for name, want := range map[string]float64{"healthy": 1, "engine_poisoned_logs": 0, "engine_poisoned_shards": 0, "engine_corruptions_total": 0} {
			if got, err := c.metric(ctx, name); err != nil || got != want {
				return cmp.Or(err, fmt.Errorf("ringlog_%s is %g", name, got))
			}
		}
		text, err := os.ReadFile(c.log.Name())
		if line := loggedError.Find(text); line != nil {
			return fmt.Errorf("the broker logged %s", line)
		}
		return err
	})
}
