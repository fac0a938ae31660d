package opstest

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/record"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const needsZeroCopy = "needs vmsplice, sock_diag and transparent huge pages"

// producerProgress tells consumers how far the producer is, so that they can stall for an amount of data instead of a time.
type producerProgress struct {
	sync.Cond
	records int64
	done    bool
}

func (p *producerProgress) await(more int64) (end int64, running bool) {
	p.L.Lock()
	defer p.L.Unlock()
	for until := p.records + more; p.records < until && !p.done; {
		p.Wait()
	}
	return p.records, !p.done
}

func (p *producerProgress) update(records int64, done bool) {
	p.L.Lock()
	defer p.L.Unlock()
	p.records, p.done = records, done
	p.Broadcast()
}

func TestStalledConsumersReceiveIntactBatchesInBoundedMemory(t *testing.T) {
	t.Setenv("GOGC", "100") // the bound on the broker's memory assumes Go's default
	const consumers, recordBytes = 200, 256 << 10
	memory, wraps := int64(160<<20), int64(3)
	if testenv.Soak() {
		memory, wraps = 512<<20, 20
	}
	tailRecords := memory / 2 / recordBytes
	b := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--memory", fmt.Sprint(memory), "--set", "ringlog.connections.stall.timeout.ms=600000",
		"--set", "ringlog.spare.ram.bytes=0"}}) // that cache would count as resident
	if !strings.Contains(b.Log(), "zero-copy sends are on") {
		t.Skip(needsZeroCopy)
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(b.Address), kgo.DefaultProduceTopic("tail"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if _, err := kadm.NewClient(producer).CreateTopic(t.Context(), 1, 1, nil, "tail"); err != nil {
		t.Fatal(err)
	}
	produced := &producerProgress{Cond: sync.Cond{L: new(sync.Mutex)}}
	var running sync.WaitGroup
	var verified atomic.Int64
	for i := range consumers {
		running.Go(func() {
			if err := consumeWithStalls(b.Address, rand.New(rand.NewPCG(1, uint64(i))), produced, tailRecords, &verified); err != nil {
				t.Errorf("consumer %d: %v", i, err)
			}
		})
	}
	pinnedMax := 0.0
	value := make([]byte, recordBytes)
	for offset := range wraps * tailRecords {
		binary.BigEndian.PutUint64(value[recordBytes-8:], uint64(offset))
		if err := producer.ProduceSync(t.Context(), kgo.SliceRecord(value)).FirstErr(); err != nil {
			t.Error(err)
			break
		}
		if produced.update(offset+1, false); offset%100 == 0 {
			pinnedMax = max(pinnedMax, b.Metric("ringlog_network_pinned_bytes"))
		}
	}
	produced.update(wraps*tailRecords, true)
	running.Wait()
	spliced, resident := b.Metric("ringlog_network_spliced_bytes_total"), peakResidentBytes(t, b.PID())
	t.Logf("%d batches verified; MiB: %.0f spliced, %.0f copied, at most %.0f pinned and %d resident",
		verified.Load(), spliced/(1<<20), b.Metric("ringlog_network_copied_bytes_total")/(1<<20), pinnedMax/(1<<20), resident>>20)
	if ringlogtest.RaceDetector {
		return // the pools are then on the heap, which is never spliced, and the detector has memory of its own
	}
	if spliced == 0 || pinnedMax == 0 || pinnedMax > float64(memory/8) || resident > memory+128<<20 {
		t.Error("nothing was spliced, or a memory bound was exceeded")
	}
}

// consumeWithStalls fetches recent records, and reads each response only after up to two tails more have been produced.
func consumeWithStalls(address string, dice *rand.Rand, produced *producerProgress, tailRecords int64, verified *atomic.Int64) error {
	socket, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer socket.Close()
	for end, running := produced.await(1 + dice.Int64N(tailRecords)); running; {
		request := &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxBytes: 1 << 20}
		offset := max(end-1-dice.Int64N(8), 0)
		request.Topics = []kmsg.FetchRequestTopic{{Topic: "tail", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20}}}}
		if _, err := socket.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 0)); err != nil {
			return err
		}
		end, running = produced.await(dice.Int64N(2 * tailRecords))
		var header [8]byte
		if _, err := io.ReadFull(socket, header[:]); err != nil {
			return err
		}
		body, response := make([]byte, binary.BigEndian.Uint32(header[:])-4), kmsg.FetchResponse{Version: 4}
		if _, err := io.ReadFull(socket, body); err != nil {
			return err
		}
		if err := response.ReadFrom(body); err != nil {
			return err
		}
		for rest := response.Topics[0].Partitions[0].RecordBatches; ; offset++ {
			var batch record.Batch
			if batch, rest, err = record.Next(rest); err != nil {
				return fmt.Errorf("offset %d: %w", offset, err)
			}
			intact := crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)) == batch.CRC()
			if stamp := int64(binary.BigEndian.Uint64(batch[len(batch)-9:])); !intact || batch.BaseOffset() != offset || stamp != offset {
				return fmt.Errorf("offset %d: received offset %d with the value of %d, checksum valid: %v", offset, batch.BaseOffset(), stamp, intact)
			}
			if verified.Add(1); len(rest) == 0 {
				break
			}
		}
	}
	return nil
}

func peakResidentBytes(t *testing.T, pid int) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes int64
	if _, err := fmt.Sscan(peak, &kibibytes); err != nil {
		t.Fatal(err)
	}
	return kibibytes << 10
}
