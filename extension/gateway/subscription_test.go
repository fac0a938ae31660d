package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/extension"
)

// hubTest is a gateway in a synctest bubble.
type hubTest struct {
	*testing.T
	g       *Gateway
	log     extension.Log
	ctx     context.Context
	fetches atomic.Int64
	loops   sync.WaitGroup
}

func withHub(t *testing.T, test func(*hubTest)) { withHubOn(t, simulatedBroker, test) }

func withHubOn(t *testing.T, start func(*testing.T) *broker.Broker, test func(*hubTest)) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Options{Broker: start(t), Memory: admission.New(32 << 20), Logger: slog.New(slog.DiscardHandler), AutoCreateTopics: true, DeleteTopics: true})
		defer g.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		h := &hubTest{T: t, g: g, log: g.Local(), ctx: ctx}
		defer h.loops.Wait()
		defer cancel()
		g.calls.fetch.serve = func(ctx context.Context, request message[fetchRequest]) (message[fetchResult], error) {
			h.fetches.Add(1)
			return g.serveFetch(ctx, request)
		}
		test(h)
	})
}

// connect returns a client whose context ends if it is evicted.
func (h *hubTest) connect() (context.Context, *session) {
	ctx, cancel := context.WithCancelCause(h.ctx)
	return ctx, &session{g: h.g, conn: cancelingConn(cancel)}
}

func (h *hubTest) put(topic string, partition int32, values ...string) {
	h.Helper()
	var records []extension.Record
	for _, value := range values {
		records = append(records, extension.Record{Value: []byte(value)})
	}
	_, err := h.log.Append(h.ctx, topic, partition, records...)
	mustSucceed(h.T, err)
}

func (h *hubTest) follow(selection extension.Selection) extension.Subscription {
	h.Helper()
	_, s := h.connect()
	sub, err := s.Follow(h.ctx, selection)
	mustSucceed(h.T, err)
	return sub
}

// expect ranges over a subscription until it has as many records and errors as wanted, in any order.
func (h *hubTest) expect(sub extension.Subscription, want ...string) {
	h.Helper()
	var got []string
	for r, err := range sub.Records(h.ctx) {
		if failure, ok := errors.AsType[*extension.Error](err); ok {
			got = append(got, string(failure.Code))
		} else {
			mustSucceed(h.T, err)
			got = append(got, fmt.Sprintf("%s-%d@%d %s", r.Topic, r.Partition, r.Offset, r.Value))
		}
		if len(got) == len(want) {
			break
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		h.Fatalf("got %q, want %q", got, want)
	}
}

func (h *hubTest) recreate(topic string, values ...string) {
	mustSucceed(h.T, h.log.DeleteTopic(h.ctx, topic))
	h.put(topic, 0, values...)
}

func TestRecreatedTopicIsAnErrorForEveryReader(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("t", 0, "old", "old", "old")
		var page extension.Page
		mustSucceed(t, h.log.Read(h.ctx, extension.ReadRequest{Topic: "t"}, func(p extension.Page) error { page = p; return nil }))
		cached, atEnd := h.follow(extension.Selection{Cursors: []extension.Cursor{{Topic: "t"}}}), h.follow(extension.Selection{Cursors: []extension.Cursor{page.Cursor()}})
		h.expect(cached, "t-0@0 old")
		h.recreate("t", "a", "b", "c", "d")

		for _, sub := range []extension.Subscription{cached, atEnd} {
			h.expect(sub, "out_of_range")
			h.expect(sub, "t-0@0 a", "t-0@1 b")
		}
		errs := map[string]error{"Read": h.log.Read(h.ctx, extension.ReadRequest{Topic: "t", Offset: page.Next, Lineage: page.Lineage}, func(extension.Page) error { return nil })}
		_, errs["Await"] = h.log.Await(h.ctx, time.Minute, page.Cursor())
		_, errs["Await without a wait"] = h.log.Await(h.ctx, 0, page.Cursor())
		_, errs["Follow"] = h.log.Follow(h.ctx, extension.Selection{Cursors: []extension.Cursor{page.Cursor()}})
		for name, err := range errs {
			if failure := translate(err); failure == nil || failure.Code != extension.ErrOutOfRange || failure.Resume.Offset != extension.Earliest {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestCursorOfAPartitionThatTheNewTopicLacks(t *testing.T) {
	withHub(t, func(h *hubTest) {
		mustSucceed(t, h.log.CreateTopic(h.ctx, "t", extension.TopicConfig{Partitions: 2}))
		sub := h.follow(extension.Selection{Cursors: []extension.Cursor{{Topic: "t", Partition: 1}}})
		h.recreate("t", "a")
		h.expect(sub, "out_of_range")
		h.expect(sub, "not_found")
	})
}

func TestSubscriptionFollowsNamesAndPatterns(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("logs.a", 0, "before")
		sub := h.follow(extension.Selection{Topics: []string{"named"}, Match: func(topic string) bool { return strings.HasPrefix(topic, "logs.") }})
		h.put("logs.a", 0, "after") // the start is fixed although no loop has begun
		h.expect(sub, "logs.a-0@1 after")

		began := time.Now()
		h.loops.Go(func() {
			synctest.Wait()
			h.put("other", 0, "unseen")
			h.put("named", 0, "x")
			h.put("logs.b", 0, "y")
			mustSucceed(t, (&session{g: h.g}).mutations().AddPartitions(h.ctx, false, broker.PartitionsSpec{Name: "logs.a", Count: 2})[0])
			h.put("logs.a", 1, "z")
		})
		h.expect(sub, "logs.a-1@0 z", "logs.b-0@0 y", "named-0@0 x")
		if waited := time.Since(began); waited >= fetchWaitMax {
			t.Errorf("new topics were found after %v of simulated time", waited)
		}
		h.loops.Wait()
		mustSucceed(t, h.log.DeleteTopic(h.ctx, "named"))
		h.recreate("logs.b", "new", "newer")
		h.expect(sub, "logs.b-0@0 new", "logs.b-0@1 newer")
		h.expect(h.follow(extension.Selection{Topics: []string{"logs.a"}, FromEarliest: true}), "logs.a-0@0 before", "logs.a-0@1 after", "logs.a-1@0 z")
	})
}

func TestSubscribersShareReadsButNotBytes(t *testing.T) {
	withHub(t, func(h *hubTest) {
		const subscribers, count = 50, 20
		mustSucceed(t, h.log.CreateTopic(h.ctx, "t", extension.TopicConfig{}))
		var intact atomic.Int64
		for range subscribers {
			ctx, s := h.connect()
			h.loops.Go(func() {
				for r, err := range s.Subscribe(ctx, "t", 0, extension.Latest) {
					if err != nil {
						return
					}
					if string(r.Key)+string(r.Value[:5])+string(r.Headers[0].Value) == "keyvalueheader" {
						intact.Add(1)
					}
					clear(r.Key)
					clear(r.Value)
					clear(r.Headers[0].Value)
					clear(r.Headers)
				}
			})
		}
		synctest.Wait()
		h.fetches.Store(0)
		bytesOut := 0
		for i := range count {
			value := bytes.Repeat([]byte("value"), 1+i%2*20_000) // every other one exceeds a probe
			bytesOut += subscribers * len(value)
			_, err := h.log.Append(h.ctx, "t", 0, extension.Record{Key: []byte("key"), Value: value, Headers: []extension.Header{{Key: []byte("h"), Value: []byte("header")}}})
			mustSucceed(t, err)
			synctest.Wait()
		}
		if intact.Load() != subscribers*count || h.fetches.Load() > 2*count {
			t.Errorf("%d intact deliveries took %d fetches", intact.Load(), h.fetches.Load())
		}
		topic, _ := h.g.findTopic("t")
		if counted := topic.Counters(0).FetchBytes.Load(); counted < int64(bytesOut) {
			t.Errorf("the metrics count %d of %d delivered bytes", counted, bytesOut)
		}
	})
}

func TestStuckSubscribersHoldBoundedMemoryOfTheirOwn(t *testing.T) {
	for _, row := range []struct {
		name          string
		stuck, size   int
		healthyWaited time.Duration
	}{
		{"small records", 2000, 1000, 0},
		{"medium records", 2000, 10_000, 0},
		{"large records", 100, 500_000, 2 * time.Second},
		{"large records and a long line", 2000, 500_000, 5 * time.Second}, // a round of evictions for each record
	} {
		t.Run(row.name, func(t *testing.T) {
			withHub(t, func(h *hubTest) {
				count := 2_000_000 / row.size
				for range 4 {
					h.put("t", 0, slices.Repeat([]string{strings.Repeat("x", row.size)}, count/4)...)
				}
				var held atomic.Int64
				for range row.stuck {
					ctx, s := h.connect()
					sub, err := s.Follow(ctx, extension.Selection{Topics: []string{"t"}, FromEarliest: true})
					mustSucceed(t, err)
					h.loops.Go(func() {
						for page := range sub.Pages(ctx) {
							size := int64(sizeOf(page.Records).heap())
							held.Add(size)
							<-ctx.Done()
							held.Add(-size)
						}
					})
				}
				synctest.Wait()
				bound := h.g.hub.copies.Usage().LimitBytes
				if row.size < copyBytesMax {
					bound += int64(row.stuck * max(freeBatchBytes, row.size+recordOverhead))
				}
				if shared := h.g.Memory.Usage().InUseBytes; shared > 0 || held.Load() > bound || held.Load() == 0 {
					t.Errorf("stuck subscribers hold %d bytes of request memory and %d of their own, at most %d", shared, held.Load(), bound)
				}
				<-time.After(5 * time.Second) // of simulated time, in which those that wait evict others
				ctx, s := h.connect()
				began := time.Now()
				for r, err := range s.Subscribe(ctx, "t", 0, 0) {
					if mustSucceed(t, err); r.Offset == int64(count-1) {
						break
					}
				}
				if waited := time.Since(began); waited > row.healthyWaited {
					t.Errorf("a healthy subscriber waited for %v of simulated time", waited)
				}
				for h.g.hub.copies.Waiting() > 0 {
					<-time.After(time.Second)
				}
				<-time.After(3 * chunkIdleMax)
				h.g.hub.mu.Lock()
				defer h.g.hub.mu.Unlock()
				if h.g.hub.cacheBytes != 0 {
					t.Errorf("the idle cache has %d bytes", h.g.hub.cacheBytes)
				}
			})
		})
	}
}

func TestBacklogLargerThanTheCacheArrivesInOrder(t *testing.T) {
	withHub(t, func(h *hubTest) {
		const partitions, count = 8, 300
		h.g.hub.cacheBytesMax = 256 << 10
		mustSucceed(t, h.log.CreateTopic(h.ctx, "t", extension.TopicConfig{Partitions: partitions}))
		for i := range int32(partitions * 3) {
			h.put("t", i%partitions, slices.Repeat([]string{strings.Repeat("x", 1000)}, count/3)...)
		}
		for range 4 {
			sub := h.follow(extension.Selection{Topics: []string{"t"}, FromEarliest: true})
			h.loops.Go(func() {
				var next [partitions]int64
				left := partitions * count
				for r, err := range sub.Records(h.ctx) {
					if err != nil || r.Offset != next[r.Partition] {
						t.Errorf("offset %d of partition %d, want %d: %v", r.Offset, r.Partition, next[r.Partition], err)
						return
					}
					next[r.Partition]++
					if left--; left == 0 {
						return
					}
				}
			})
		}
		h.loops.Wait()
		h.g.hub.mu.Lock()
		defer h.g.hub.mu.Unlock()
		if h.g.hub.byUse.Len() > 1 && h.g.hub.cacheBytes > h.g.hub.cacheBytesMax {
			t.Errorf("the cache has %d bytes", h.g.hub.cacheBytes)
		}
	})
}

func TestOfflinePartitionWithABacklogStopsNoOther(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("down", 0, "a", "b")
		h.put("up", 0, "x")
		sub := h.follow(extension.Selection{Cursors: []extension.Cursor{{Topic: "down"}, {Topic: "up", Offset: 1}}})
		sub.(*subscription).seats()[0].backlog = true
		down, _ := h.g.findTopic("down")
		var online atomic.Bool
		h.g.calls.fetch.serve = func(ctx context.Context, request message[fetchRequest]) (message[fetchResult], error) {
			if request.Body.Topic == down.ID && !online.Load() {
				return message[fetchResult]{}, broker.ErrNotLeader
			}
			return h.g.serveFetch(ctx, request)
		}
		h.put("up", 0, "y")
		h.expect(sub, "up-0@1 y")
		h.expect(sub, "unavailable")

		h.loops.Go(func() {
			<-time.After(operationTimeout / 2) // of simulated time
			online.Store(true)
		})
		h.put("up", 0, "z")
		h.expect(sub, "down-0@0 a", "down-0@1 b", "up-0@2 z")
	})
}

func TestChunkOfAnotherHistoryIsNotShared(t *testing.T) {
	c := &chunk{from: position{10, 1}, to: position{20, 3}}
	for at, want := range map[position]bool{{10, 1}: true, {10, 2}: false, {10, 0}: true, {15, 3}: true, {15, 1}: false, {9, 1}: false, {20, 3}: false} {
		if c.has(at) != want {
			t.Errorf("has(%v) is %v", at, !want)
		}
	}
}

func TestAwaitKeepsItsWatches(t *testing.T) {
	withHub(t, func(h *hubTest) {
		const rounds = 20
		var cursors []extension.Cursor
		for i := range 100 {
			cursors = append(cursors, extension.Cursor{Topic: fmt.Sprint("t", i)})
			mustSucceed(t, h.log.CreateTopic(h.ctx, cursors[i].Topic, extension.TopicConfig{}))
		}
		for i := rounds; i >= 0; i-- {
			h.loops.Go(func() {
				synctest.Wait()
				h.put(cursors[i].Topic, 0, "x")
			})
			if ready, err := h.log.Await(h.ctx, time.Minute, cursors...); ready != i {
				t.Fatalf("cursor %d is ready, want %d: %v", ready, i, err)
			}
			h.loops.Wait()
			cursors[i].Offset = 1
		}
		if fetches := h.fetches.Load(); fetches > int64(len(cursors)+2*rounds) {
			t.Errorf("%d waits at %d cursors took %d fetches", rounds, len(cursors), fetches)
		}
	})
}

func TestAwaitFailsForAMissingTopic(t *testing.T) {
	withHub(t, func(h *hubTest) {
		h.put("ready", 0, "x")
		for _, wait := range []time.Duration{0, time.Minute} {
			if _, err := h.log.Await(h.ctx, wait, extension.Cursor{Topic: "ready"}, extension.Cursor{Topic: "missing"}); !errors.Is(err, extension.ErrNotFound) {
				t.Errorf("a wait of %v: %v", wait, err)
			}
		}
		h.loops.Go(func() {
			synctest.Wait()
			mustSucceed(t, h.log.DeleteTopic(h.ctx, "ready"))
		})
		if _, err := h.log.Await(h.ctx, time.Minute, extension.Cursor{Topic: "ready", Offset: 1}); !errors.Is(err, extension.ErrNotFound) {
			t.Errorf("a topic that is deleted during the wait: %v", err)
		}
	})
}
