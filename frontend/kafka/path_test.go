//go:build !race

// The race detector makes sync.Pool forget at random.

package kafka

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/engine"
	"ringlog/engine/disk"
	"ringlog/engine/disk/portable"
	"ringlog/frontend"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

// waitedConn tells its test when a reply came, and allocates nothing.
type waitedConn struct {
	address net.TCPAddr
	replied chan struct{} // capacity 1: one request is in flight
	reply   []byte
	closed  error
}

func (c *waitedConn) Turn(func()) frontend.Turn { return c }

func (c *waitedConn) Complete(reply frontend.Reply) {
	if len(reply.Parts) == 0 {
		return // acks=0
	}
	c.reply = c.reply[:0]
	for _, part := range reply.Parts {
		c.reply = append(c.reply, part...)
	}
	reply.Release()
	c.replied <- struct{}{}
}

func (c *waitedConn) Pending() int         { return 0 }
func (c *waitedConn) RemoteAddr() net.Addr { return &c.address }
func (c *waitedConn) LocalAddr() net.Addr  { return &c.address }
func (c *waitedConn) Close(err error)      { c.closed = err }

// preparedProduce is a Produce frame that is sent again and again.
type preparedProduce struct {
	frame []byte
	batch record.Batch // a part of frame
}

func prepareProduce(t *testing.T, c *client, id [16]byte, acks int16, codec record.Codec, valueBytes, producerID int) *preparedProduce {
	t.Helper()
	var b record.Builder
	b.Reset(record.BuilderOptions{Codec: codec, Idempotent: producerID > 0, ProducerID: int64(producerID)})
	for i := range 10 {
		b.Append(time.Now().UnixMilli(), nil, bytes.Repeat([]byte{byte(i), 'v'}, valueBytes/2))
	}
	built, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	request := produceRequest(13, "", id, built)
	request.Acks = acks
	frame := c.frame(request)
	at := bytes.Index(frame, built)
	return &preparedProduce{frame: frame, batch: record.Batch(frame[at : at+len(built)])}
}

// number gives the batch of an idempotent producer its sequence number.
func (p *preparedProduce) number(sequence int32) {
	const baseSequenceAt = 53
	binary.BigEndian.PutUint32(p.batch[baseSequenceAt:], uint32(sequence))
	p.batch.UpdateCRC()
}

// Architecture, hot paths: from the frame to the reply, through session, broker, replica
// and the real engine with its threads, its journal and a directory under it, nothing is
// allocated for a request: for no codec, for batches that are checked in place and for
// those that a checker finishes, idempotent or not, for every acks. (What the engine does
// once for some 256 KiB and more, space, indexes and trims of the journal, is not a request's.)
func TestProduceAllocatesNothingFromFrameToReply(t *testing.T) {
	if testenv.RanAlone(t) {
		return
	}
	root := t.TempDir()
	store, err := engine.New(engine.Options{
		OpenDisk:     func() (disk.Disk, error) { return portable.New(root, portable.Options{Workers: 2}) },
		Tail:         buffer.NewPool("tail", 64<<20),
		Cold:         buffer.NewPool("cold", 4<<20),
		JournalBytes: 32 << 20,
		// What the engine does by the clock, a checkpoint every few seconds, is not a request's: on a slow disk the
		// rounds below last long enough for several.
		Monotonic: func() time.Duration { return 0 },
	})
	if err != nil {
		t.Fatal(err)
	}
	b, _ := brokertest.Start(t, store, brokertest.Options{})
	topic := brokertest.CreateTopic(t, b, "orders", 1, nil)
	protocol := New(Options{Broker: b})
	pool := buffer.NewPool("frames", 8<<20)
	builder := newClient(t, protocol)
	conn := &waitedConn{replied: make(chan struct{}, 1), reply: make([]byte, 0, 1<<10)}
	session := protocol.NewSession(conn)
	send := func(p *preparedProduce) {
		held := pool.TryGet(len(p.frame))
		if err := session.Receive(held, held.Bytes()[:copy(held.Bytes(), p.frame)]); err != nil {
			t.Fatal(err)
		}
	}
	producers := 0
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection empties the pools
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))  // each processor has pools of its own
	for _, codec := range []record.Codec{record.CodecNone, record.CodecGzip, record.CodecSnappy, record.CodecLZ4, record.CodecZstd} {
		large := 20_000 // more than is decompressed in place
		if codec == record.CodecNone {
			large = 2000
		}
		for _, valueBytes := range []int{100, large} {
			for _, idempotent := range []bool{false, true} {
				t.Run(fmt.Sprintf("codec=%v/bytes=%d/idempotent=%t", codec, 10*valueBytes, idempotent), func(t *testing.T) {
					if idempotent {
						producers++
					}
					var requests []*preparedProduce
					for _, acks := range []int16{0, 1, -1} {
						id := producers
						if !idempotent {
							id = 0
						}
						requests = append(requests, prepareProduce(t, builder, topic.ID, acks, codec, valueBytes, id))
					}
					sequence := int32(0)
					round := func() {
						for i, p := range requests {
							if idempotent {
								p.number(sequence)
								sequence += p.batch.RecordCount()
							}
							send(p)
							if i > 0 { // acks=0 has no reply
								<-conn.replied
							}
						}
					}
					for range 20 {
						round()
					}
					if counts := allocationsOfEach(testenv.Volume(41, 101), round); counts[len(counts)/2] > 0 {
						t.Errorf("most rounds of three requests allocate: %v", counts)
					}
					checkProduced(t, requests[2].frame, conn.reply)
				})
			}
		}
	}
	if conn.closed != nil || pool.InUseBytes() != 0 {
		t.Errorf("closed by %v, %d bytes of frames in use", conn.closed, pool.InUseBytes())
	}
	t.Cleanup(func() { session.Closed(net.ErrClosed) })
}

// allocationsOfEach returns the allocations of the process during each of n calls, sorted. A request's allocation shows in
// every call. The engine's background work shows in a few, in bursts whose size depends on scheduling, so a mean would too.
func allocationsOfEach(n int, call func()) []uint64 {
	counts := make([]uint64, n)
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	for i := range counts {
		before := stats.Mallocs
		call()
		runtime.ReadMemStats(&stats)
		counts[i] = stats.Mallocs - before
	}
	slices.Sort(counts)
	return counts
}

// checkProduced fails the test unless the reply says that the batch was stored.
func checkProduced(t *testing.T, frame, reply []byte) {
	t.Helper()
	response := kmsg.NewPtrProduceResponse()
	response.SetVersion(int16(binary.BigEndian.Uint16(frame[6:])))
	if err := response.ReadFrom(reply[9:]); err != nil {
		t.Fatal(err)
	}
	if got := response.Topics[0].Partitions[0]; got.ErrorCode != 0 || got.BaseOffset < 0 {
		t.Errorf("answered code %d, offset %d", got.ErrorCode, got.BaseOffset)
	}
}
