package drill

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/history"
	"ringlog/internal/base/pacing"
)

// RegionFailoverName is the name of the drill that RegionFailover runs.
const RegionFailoverName = "region-failover"

// region is a cluster with one producer and one consumer group.
type region struct {
	*Run
	clients sync.WaitGroup

	mu        sync.Mutex
	sent      int
	stored    map[history.Record]bool // acknowledged
	processed map[history.Record]bool
	firstAck  map[int32]time.Time
	lastAck   map[int32]time.Time
}

// RegionFailover mirrors one cluster into another, kills the first under load, fails over and moves the clients.
func RegionFailover(ctx context.Context, options Options) (Report, error) {
	if options.Cluster.BasePort == 0 {
		base, reservation, err := devcluster.ReservePorts()
		if err != nil {
			return Report{}, err
		}
		defer reservation.Close()
		options.Cluster.BasePort = base
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	began := time.Now()
	east, west := newRegion(ctx, options, began, "east", 0), newRegion(ctx, options, began, "west", devcluster.NodesMax/2)
	defer east.end()
	defer west.end()
	var final []history.Record
	for _, step := range []func() error{
		east.startCluster, west.startCluster, east.createTopic,
		func() error { return errors.Join(east.AwaitInSync(ctx), west.AwaitInSync(ctx)) },
		func() error { return east.startClients(0) },
		func() error { return west.mirror(east) },
		func() error {
			east.Log("east: kill -9 of all brokers")
			east.Kill()
			east.end()
			west.Log("west: ringlog mirror failover, then the clients restart there")
			_, err := west.command(ctx, "mirror", "failover", "east", "--brokers", west.Nodes[0].Kafka)
			return err
		},
		func() error { return west.startClients(history.ID(east.sent)) },
		func() (err error) { final, err = west.drain(); return err },
	} {
		if err := step(); err != nil {
			return Report{}, cmp.Or(context.Cause(west.ctx), err)
		}
	}
	west.end()
	return judgeFailover(east, west, final), nil
}

func newRegion(ctx context.Context, options Options, began time.Time, name string, portOffset int) *region {
	options.Cluster.Dir, options.Cluster.BasePort = filepath.Join(options.Cluster.Dir, name), options.Cluster.BasePort+portOffset
	r := &Run{options: options, began: began}
	r.ctx, r.abort = context.WithCancelCause(ctx)
	r.load, r.stopLoad = context.WithCancel(r.ctx)
	return &region{Run: r, stored: map[history.Record]bool{}, processed: map[history.Record]bool{}, firstAck: map[int32]time.Time{}, lastAck: map[int32]time.Time{}}
}

func (r *region) end() {
	r.close()
	r.clients.Wait()
}

// startClients returns once every partition has acknowledged a record.
func (r *region) startClients(first history.ID) error {
	producer, err := r.newClient(r.ctx)
	if err != nil {
		return err
	}
	r.onClose(producer.Close)
	consumer, err := r.newClient(r.ctx, kgo.ConsumerGroup(classicGroup), kgo.ConsumeTopics(Topic), kgo.AutoCommitInterval(500*time.Millisecond))
	if err != nil {
		return err
	}
	r.clients.Go(func() {
		defer consumer.Close()
		for r.ctx.Err() == nil {
			consumer.PollFetches(r.ctx).EachRecord(func(fetched *kgo.Record) {
				if record, ok := tracked(fetched); ok {
					r.mu.Lock()
					defer r.mu.Unlock()
					r.processed[record] = true
				}
			})
		}
	})
	r.writers.Go(func() {
		for id := first; pacing.Sleep(r.load, sendInterval/4) == nil; {
			for range min(r.options.Partitions, sendsPerTick) {
				r.send(producer, id)
				id++
			}
		}
	})
	return r.await("writes", func() bool { return len(r.firstAck) == int(r.options.Partitions) })
}

func (r *region) send(producer *kgo.Client, id history.ID) {
	r.mu.Lock()
	r.sent++
	r.mu.Unlock()
	key, value := encode(id)
	r.writers.Add(1)
	producer.Produce(r.ctx, &kgo.Record{Partition: int32(id) % r.options.Partitions, Key: key, Value: value}, func(record *kgo.Record, err error) {
		defer r.writers.Done()
		if err != nil {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.stored[history.Record{Partition: record.Partition, Offset: record.Offset, ID: id}], r.lastAck[record.Partition] = true, time.Now()
		if r.firstAck[record.Partition].IsZero() {
			r.firstAck[record.Partition] = time.Now()
		}
	})
}

// await polls a condition on the guarded fields.
func (r *region) await(what string, done func() bool) error {
	return devcluster.Await(r.ctx, what, func(context.Context) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if !done() {
			return errors.New("not yet")
		}
		return nil
	})
}

// mirror returns once records and group offsets have been arriving for a while.
func (r *region) mirror(source *region) error {
	r.Log("west: ringlog mirror create, with --interval 1s")
	_, err := r.command(r.ctx, "mirror", "create", "east", "--brokers", r.Nodes[0].Kafka, "--source", strings.Join(source.Brokers(), ","),
		"--topics", Topic, "--groups", classicGroup, "--interval", "1s")
	if err != nil {
		return err
	}
	err = devcluster.Await(r.ctx, "the mirror", func(ctx context.Context) error {
		output, err := r.command(ctx, "mirror", "status", "east", "--json", "--brokers", r.Nodes[0].Kafka)
		var response struct {
			Mirrors []struct {
				State  string
				Groups int
			}
		}
		if err = cmp.Or(err, json.Unmarshal(output, &response)); err == nil && (response.Mirrors[0].State != "mirroring" || response.Mirrors[0].Groups == 0) {
			err = fmt.Errorf("it is %s and has %d groups", response.Mirrors[0].State, response.Mirrors[0].Groups)
		}
		return err
	})
	return cmp.Or(err, pacing.Sleep(r.ctx, 1500*time.Millisecond))
}

// drain stops the producer, reads the topic, and waits until the group has reached each partition's last record.
func (r *region) drain() (final []history.Record, err error) {
	r.Log("west: reading everything back")
	r.stopLoad()
	hang := r.watchdog("outstanding requests")
	r.writers.Wait()
	hang.Stop()
	if final, _, err = r.readAll(); err != nil {
		return nil, err
	}
	last := map[int32]history.Record{}
	for _, record := range final {
		last[record.Partition] = record
	}
	return final, r.await("the consumer group", func() bool {
		for _, record := range last {
			if !r.processed[record] {
				return false
			}
		}
		return true
	})
}

// judgeFailover allows the loss of each partition's newest records in east, and nothing else.
func judgeFailover(east, west *region, final []history.Record) Report {
	report := Report{Acks: AcksAll, Repeated: new(int)}
	report.Sent, report.Acknowledged, report.Anomalies = east.sent+west.sent, len(east.stored)+len(west.stored), map[history.Anomaly]int{}
	violation := func(kind history.Anomaly, r history.Record) {
		if report.Anomalies[kind]++; len(report.Examples) < 10 {
			report.Examples = append(report.Examples, fmt.Sprintf("%s: record %d at offset %d of partition %d", kind, r.ID, r.Offset, r.Partition))
		}
	}
	byID, mirroredEnd := map[history.ID]history.Record{}, map[int32]int64{}
	for _, r := range final {
		if _, again := byID[r.ID]; again {
			report.Duplicated++
			violation(history.Duplicated, r)
		}
		if byID[r.ID] = r; int(r.ID) < east.sent {
			mirroredEnd[r.Partition] = r.Offset + 1
		}
		if east.processed[r] && west.processed[r] {
			*report.Repeated++
		} else if !east.processed[r] && !west.processed[r] {
			violation(history.Skipped, r)
		}
	}
	for _, site := range []*region{east, west} {
		for r := range site.stored {
			found, ok := byID[r.ID]
			if !ok {
				report.Lost++
			}
			if ok && found != r {
				violation(history.Moved, r)
			} else if !ok && (site == west || r.Offset < mirroredEnd[r.Partition]) {
				violation(history.Lost, r)
			}
		}
	}
	for partition, at := range west.firstAck {
		report.UnavailableSeconds = max(report.UnavailableSeconds, float64(at.Sub(east.lastAck[partition]).Milliseconds())/1000)
	}
	return report
}
