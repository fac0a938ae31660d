package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/pacer"
	"ringlog/meta"
	"ringlog/perf"
)

const (
	commitTopic   = "orders"
	commitGroups  = 1000
	commitVersion = 9
	commitTimeout = time.Minute
)

// offsetCommits measures OffsetCommit requests with that many offsets each. The workload's producers are the connections.
func offsetCommits(offsets int) *task {
	return &task{run: func(ctx context.Context, t *taskRun) error {
		w := t.row.workload
		if w.Replicas != 1 || w.Producers < 1 || w.Partitions < offsets {
			return fmt.Errorf("the row needs replicas=1, a producer and at least %d partitions", offsets)
		}
		t.describe("%d connections with one request in flight each commit %d of %d partitions for %d groups without members, for %v",
			w.Producers, offsets, w.Partitions, commitGroups, w.Duration.Duration)
		load := commitLoad{connections: w.Producers, partitions: w.Partitions, offsets: offsets}
		failed := map[string]bool{}
		var failures error
		for round := range t.rounds {
			for i := range t.row.systems {
				s := t.row.systems[(i+round)%len(t.row.systems)]
				if failed[s.name] || ctx.Err() != nil {
					continue
				}
				if _, err := t.alone(ctx, func() (lab.Result, error) { return lab.Result{}, t.measureCommits(ctx, s, load) }); err != nil {
					failed[s.name], failures = true, errors.Join(failures, fmt.Errorf("%s: %w", s.name, err))
					t.discardCluster(s.server)
				}
			}
		}
		return errors.Join(failures, context.Cause(ctx))
	}}
}

func (t *taskRun) measureCommits(ctx context.Context, s system, load commitLoad) error {
	c, err := t.commitCluster(ctx, s, load)
	if err != nil || !t.admits(s, c) {
		return t.unlessMissing(s.name, err)
	}
	flush := 1
	if s.durability == perf.Written {
		flush = math.MaxInt
	}
	if err := c.setTopicConfig(ctx, meta.OffsetsTopic, "flush.messages", fmt.Sprint(flush)); err != nil {
		return err
	}
	result, err := load.run(ctx, c, t.row.workload.WarmUp.Duration, t.row.workload.Duration.Duration)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("Offset commits, %d per request, %s", load.offsets, s.name)
	log.Printf("%s: %.0f requests/s on %.2f cores", name, result.perSecond, result.cores)
	t.add(name+", requests/s", result.perSecond)
	t.add(name+", requests per broker CPU second", result.perSecond/result.cores)
	t.addLatency(name, result.latency)
	return nil
}

// commitCluster returns the system's server. A new one gets all offsets of all groups, and is warmed.
func (t *taskRun) commitCluster(ctx context.Context, s system, load commitLoad) (*cluster, error) {
	if c := t.clusters[s.server]; c != nil {
		return c, nil
	}
	c, err := t.addCluster(ctx, s, 1)
	if err != nil {
		return nil, err
	}
	if c.target.Driver != nil || s.usesTLS() {
		return nil, errors.New("the row needs the Kafka protocol without TLS")
	}
	if err := load.fill(ctx, c); err != nil {
		return nil, err
	}
	return c, t.warmUntilFlat(s, c, func() (float64, error) {
		result, err := load.run(ctx, c, 0, warmStep(s, c))
		log.Printf("  warming %s: %.0f requests/s on %.2f cores", s.server, result.perSecond, result.cores)
		return result.perSecond, err
	})
}

// commitLoad is a closed loop that visits the groups in turn.
type commitLoad struct{ connections, partitions, offsets int }

type commitResult struct {
	perSecond, cores float64
	latency          *perf.Latency
}

func commitGroup(n int64) string { return fmt.Sprint("group-", n%commitGroups) }

// fill commits every partition for every group. It retries until all coordinators are loaded.
func (l commitLoad) fill(ctx context.Context, c *cluster) error {
	l.offsets = l.partitions
	return c.withAdmin(func(admin *kadm.Client) error {
		if _, err := admin.CreateTopic(ctx, int32(l.partitions), 1, nil, commitTopic); err != nil {
			return err
		}
		if err := lab.Retry(ctx, func(ctx context.Context) error { return admin.FindGroupCoordinators(ctx, commitGroup(0)).Error() }); err != nil {
			return err
		}
		return lab.Retry(ctx, func(ctx context.Context) error {
			_, err := l.run(ctx, c, 0, 0)
			return err
		})
	})
}

// run visits every group at least once, and fails if the broker rejects any offset.
func (l commitLoad) run(ctx context.Context, c *cluster, warmUp, length time.Duration) (commitResult, error) {
	var (
		running   sync.WaitGroup
		next      atomic.Int64
		stopped   atomic.Bool
		mu        sync.Mutex
		latencies = perf.NewHistogram() // guarded by mu
	)
	ctx, fail := context.WithCancelCause(ctx)
	defer running.Wait()
	defer fail(nil)
	for range l.connections {
		socket, err := new(net.Dialer).DialContext(ctx, "tcp", c.target.Brokers[0])
		if err != nil {
			return commitResult{}, err
		}
		context.AfterFunc(ctx, func() { socket.Close() })
		running.Go(func() {
			for client := l.newCommitter(socket); !stopped.Load() || next.Load() < commitGroups; {
				began := time.Now()
				if err := client.commit(next.Add(1)); err != nil {
					fail(err)
					return
				}
				mu.Lock()
				perf.RecordLatency(latencies, time.Since(began), 1)
				mu.Unlock()
			}
		})
	}
	_ = pacer.Sleep(ctx, warmUp) // the cause is returned below
	mu.Lock()
	latencies.Reset()
	began, cpu := time.Now(), perf.StartCPUMeter(c.target.PIDs[0])
	mu.Unlock()
	_ = pacer.Sleep(ctx, length)
	stopped.Store(true)
	running.Wait()
	used := cpu.Stop().Server
	return commitResult{float64(latencies.TotalCount()) / time.Since(began).Seconds(), (used.User + used.System) / 100, perf.Summarise(latencies)}, context.Cause(ctx)
}

// committer is one connection. It reuses its buffers, because it shares the cores with the broker.
type committer struct {
	commitLoad
	socket    net.Conn
	reader    *bufio.Reader
	formatter kmsg.RequestFormatter
	request   kmsg.OffsetCommitRequest
	response  kmsg.OffsetCommitResponse
	frame     []byte
}

func (l commitLoad) newCommitter(socket net.Conn) *committer {
	topic := kmsg.OffsetCommitRequestTopic{Topic: commitTopic, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, l.offsets)}
	return &committer{commitLoad: l, socket: socket, reader: bufio.NewReaderSize(socket, 256+8*l.offsets), response: kmsg.OffsetCommitResponse{Version: commitVersion},
		request: kmsg.OffsetCommitRequest{Version: commitVersion, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}}
}

// commit sends request number n and checks its response.
func (c *committer) commit(n int64) error {
	c.request.Group = commitGroup(n)
	for i := range c.offsets {
		p := &c.request.Topics[0].Partitions[i]
		p.Partition, p.Offset = int32((int(n/commitGroups)*c.offsets+i)%c.partitions), n
	}
	if err := c.exchange(); err != nil {
		return err
	}
	if len(c.response.Topics) != 1 || len(c.response.Topics[0].Partitions) != c.offsets {
		return fmt.Errorf("commit for %s: the response does not match the request", c.request.Group)
	}
	for _, p := range c.response.Topics[0].Partitions {
		if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
			return fmt.Errorf("commit for %s: %w", c.request.Group, err)
		}
	}
	return nil
}

func (c *committer) exchange() error {
	c.frame = c.formatter.AppendRequest(c.frame[:0], &c.request, 0)
	errDeadline := c.socket.SetReadDeadline(time.Now().Add(commitTimeout))
	_, err := c.socket.Write(c.frame)
	if err = cmp.Or(errDeadline, err); err != nil {
		return err
	}
	header := c.frame[:4+4+1] // length, correlation id and empty tags
	if _, err := io.ReadFull(c.reader, header); err != nil {
		return err
	}
	body, err := c.reader.Peek(4 + int(binary.BigEndian.Uint32(header)) - len(header))
	if err != nil {
		return err
	}
	defer c.reader.Discard(len(body))
	return c.response.ReadFrom(body)
}
