package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeRecordIsNotStarved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{bytesPerSecond: 100_000}
		p := n.producer(n.connect(t, Config{}), ProducerConfig{BufferBytes: 20_000, BatchBytes: 2000, MaxBlock: 2 * time.Second})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for range 3 {
			go func() {
				for ctx.Err() == nil {
					_ = p.ProduceAsync(ctx, Record{Topic: "t", Value: make([]byte, 500)}, nil)
				}
			}()
		}
		<-time.After(time.Second)
		n.check(p.ProduceAsync(ctx, Record{Topic: "t", Value: make([]byte, 18_000)}, nil))
	})
}

func TestSmallRecordLeavesTheSpaceThatALargeOneWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{bytesPerSecond: 10_000}
		p := n.producer(n.connect(t, Config{}), ProducerConfig{BufferBytes: 20_000})
		n.send(p, 10, nil)
		large := make(chan error)
		go func() { large <- p.ProduceAsync(t.Context(), Record{Topic: "t", Value: make([]byte, 18_000)}, nil) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := p.ProduceAsync(ctx, Record{Topic: "t"}, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the small record has not waited: %v", err)
		}
		n.check(<-large)
		n.check(p.Flush(t.Context()))
	})
}

// A call that waits for space allocates, so the allocations show how many did.
func TestGoroutinesDoNotTakeTurnsOnceThereIsSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &fakeNetwork{bytesPerSecond: 1_000_000}
		p := n.producer(n.connect(t, Config{}), ProducerConfig{BufferBytes: 100_000})
		const goroutines, each = 4, 5000
		allocations := testing.AllocsPerRun(1, func() {
			var running sync.WaitGroup
			for range goroutines {
				running.Go(func() {
					for range each {
						_ = p.ProduceAsync(t.Context(), Record{Topic: "t"}, nil)
					}
				})
			}
			running.Wait()
		})
		n.check(p.Flush(t.Context()))
		if records := float64(goroutines * each); allocations > records/2 || n.stored.Load() != 2*goroutines*each {
			t.Errorf("%v allocations for %v records; stored %d in two runs", allocations, records, n.stored.Load())
		}
	})
}

// Each kind of failure lasts for several delivery timeouts, after which the partition has to be used again.
func TestKeylessRecordsAvoidDeadLeader(t *testing.T) {
	for _, failure := range []string{"silent", "refuses"} {
		t.Run(failure, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &fakeNetwork{shared: true}
				p := n.producer(n.connect(t, Config{}), ProducerConfig{DeliveryTimeout: 2 * time.Second})
				const count = 1000
				countInFirstPartition := func() (records int) {
					for range count {
						n.check(p.ProduceAsync(t.Context(), Record{Topic: "t", Value: make([]byte, 6000)}, func(result Result, _ error) {
							if result.Partition == 0 {
								records++
							}
						}))
						<-time.After(10 * time.Millisecond)
					}
					n.check(p.Flush(t.Context()))
					return records
				}
				n.cutDown.Store(failure == "silent")
				n.refuses.Store(failure == "refuses")
				if records := countInFirstPartition(); records > count/25 {
					t.Errorf("%d of %d records went to the dead leader", records, count)
				}
				n.cutDown.Store(false)
				n.refuses.Store(false)
				if records := countInFirstPartition(); records < count/8 {
					t.Errorf("%d of %d records went to the leader after it had recovered", records, count)
				}
			})
		})
	}
}
