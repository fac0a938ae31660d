package kafka

import (
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/admission"
	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/portable"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

const wideFetchWait = 500 * time.Millisecond

// wideFetch waits for a record in the first partitions of the topic "wide", without a session.
func wideFetch(partitions int32) *kmsg.FetchRequest {
	fetch := fetchRequest(12, "wide", [16]byte{}, 0)
	fetch.MaxWaitMillis, fetch.MinBytes, fetch.SessionEpoch = int32(wideFetchWait.Milliseconds()), 1, fetchSessionEpochFinal
	topic := &fetch.Topics[0]
	for number := int32(1); number < partitions; number++ {
		partition := topic.Partitions[0]
		partition.Partition = number
		topic.Partitions = append(topic.Partitions, partition)
	}
	return fetch
}

// inSession begins a session with the partitions of fetch, and returns the session's next request.
func (c *client) inSession(fetch *kmsg.FetchRequest) *kmsg.FetchRequest {
	c.t.Helper()
	full, next := *fetch, *fetch
	full.SessionEpoch, full.MaxWaitMillis = fetchSessionEpochFull, 0
	next.SessionID, next.SessionEpoch, next.Topics = ask[*kmsg.FetchResponse](c, &full).SessionID, 1, nil
	if next.SessionID == 0 {
		c.t.Fatal("no session")
	}
	return &next
}

// crowd takes just over half of the request memory, and returns the amount.
func crowd(t *testing.T, p *Protocol) int64 {
	t.Helper()
	others := new(admission.Holding)
	if err := p.memory.Take(t.Context(), others, p.memory.Usage().LimitBytes/2+1); err != nil {
		t.Fatal(err)
	}
	return others.Bytes()
}

func liveHeapBytes() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The request memory is that of a broker with 512 MiB.
func TestIdleConsumersOfManyPartitionsWait(t *testing.T) {
	if testenv.RanAlone(t) {
		return
	}
	const consumers, partitions, limit = 100, 1000, 32 << 20
	for _, sessions := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newScene(t, Options{RequestMemoryBytes: limit, FetchSessionsMax: fetchSessionsDefault})
			brokertest.CreateTopic(t, s.broker, "wide", partitions, nil)
			others := crowd(t, s.protocol)
			fetches := map[*client]*kmsg.FetchRequest{}
			for range consumers {
				c := newClient(t, s.protocol)
				defer c.session.Closed(net.ErrClosed)
				c.pool = s.pool
				fetches[c] = wideFetch(partitions)
				if sessions {
					fetches[c] = c.inSession(fetches[c])
				}
			}
			synctest.Wait()
			began, before := time.Now(), liveHeapBytes()
			for c, fetch := range fetches {
				c.send(fetch)
				synctest.Wait()
			}
			heap, counted := liveHeapBytes()-before, s.protocol.RequestMemory().InUseBytes-others
			t.Logf("sessions %v: %d bytes of heap for each partition, %d counted", sessions, heap/consumers/partitions, counted/consumers/partitions)
			if counted > limit/4 || heap > counted*5/4 {
				t.Errorf("sessions %v: the fetches take %d bytes of heap, and %d are counted", sessions, heap, counted)
			}
			for c, fetch := range fetches {
				response := decode(t, fetch, c.next(fetch)).(*kmsg.FetchResponse)
				if waited := time.Since(began); waited != wideFetchWait || response.ErrorCode != 0 {
					t.Fatalf("sessions %v: error %d after %v", sessions, response.ErrorCode, waited)
				}
			}
			synctest.Wait()
			if held := s.protocol.RequestMemory().InUseBytes - others; held != 0 || !s.protocol.memory.Park(limit/2) {
				t.Errorf("sessions %v: %d bytes or a reservation remain", sessions, held)
			}
		})
	}
}

func TestParkedFetchGetsTheFirstRecord(t *testing.T) {
	const partitions = 200
	root := t.TempDir()
	store, err := engine.New(engine.Options{
		OpenDisk: func() (disk.Disk, error) { return portable.New(root, portable.Options{}) },
		Tail:     buffer.NewPool("tail", 64<<20),
		Cold:     buffer.NewPool("cold", 4<<20),
	})
	if err != nil {
		t.Fatal(err)
	}
	b, _ := brokertest.Start(t, store, brokertest.Options{})
	topic := brokertest.CreateTopic(t, b, "wide", partitions, nil)
	p := New(Options{Broker: b, FetchSessionsMax: 1})
	producer, consumer := &scene{client: newClient(t, p)}, newClient(t, p)
	defer producer.session.Closed(net.ErrClosed)
	defer consumer.session.Closed(net.ErrClosed)
	others := crowd(t, p)
	isParked := func() bool {
		held := p.RequestMemory().InUseBytes - others
		return held > 0 && held < partitions*sessionPartitionBytes
	}

	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	fetch := consumer.inSession(wideFetch(partitions))
	for offset := range int64(2) {
		consumer.send(fetch)
		for began := time.Now(); !isParked() && consumer.Pending() > 0; <-poll.C {
			if time.Since(began) > patience {
				t.Fatal("the fetch is neither parked nor answered")
			}
		}
		producer.produceTo(topic.ID, 0)
		response := decode(t, fetch, consumer.next(fetch)).(*kmsg.FetchResponse)
		if fetch.SessionEpoch++; told(response) == "" { // on a busy machine, the wait may end before the append
			response = ask[*kmsg.FetchResponse](consumer, fetch)
			fetch.SessionEpoch++
		}
		if got, want := told(response), fmt.Sprintf("0:0/%d+", offset+1); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
		if got := record.Batch(response.Topics[0].Partitions[0].RecordBatches).BaseOffset(); got != offset {
			t.Fatalf("the records start at %d, want %d", got, offset)
		}
		fetch.Topics = fetchRequest(12, "wide", [16]byte{}, offset+1).Topics
	}
}

func TestParkedFetchEndsEarly(t *testing.T) {
	const partitions = 200
	large := at(5, kmsg.NewPtrDescribeGroupsRequest())
	large.Groups = slices.Repeat([]string{strings.Repeat("g", copiedBytesMax/2)}, 4)
	for name, end := range map[string]func(*scene){
		"a request waits in its frame": func(s *scene) { s.send(large) },
		"the connection closes": func(s *scene) {
			s.session.Closed(net.ErrClosed)
			s.client = newClient(s.t, s.protocol) // for the scene's cleanup
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScene(t, Options{})
				brokertest.CreateTopic(t, s.broker, "wide", partitions, nil)
				others := crowd(t, s.protocol)
				s.send(wideFetch(partitions))
				synctest.Wait()
				if s.protocol.RequestMemory().InUseBytes == others {
					t.Fatal("the fetch is not parked")
				}
				end(s)
				synctest.Wait()
				if held := s.protocol.RequestMemory().InUseBytes - others; held != 0 || s.Pending() != 0 {
					t.Errorf("%d bytes are held, and %d requests wait", held, s.Pending())
				}
			})
		})
	}
}

func TestFetchWithAnErrorIsNotParked(t *testing.T) {
	const partitions = 200
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t, Options{})
		brokertest.CreateTopic(t, s.broker, "wide", partitions, nil)
		crowd(t, s.protocol)
		began := time.Now()
		got := told(ask[*kmsg.FetchResponse](s.client, wideFetch(partitions+1)))
		want := fmt.Sprintf("%d:%d/-1", partitions, kerr.UnknownTopicOrPartition.Code)
		if waited := time.Since(began); waited != 0 || !strings.HasSuffix(got, want) {
			t.Errorf("after %v, the response does not end with %s", waited, want)
		}
	})
}
