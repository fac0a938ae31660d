package lab

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"strconv"
	"time"
)

// stampBytes at the start of a value hold its scheduled time, for end-to-end latency.
const stampBytes = 8

// payloads generates the keys and values of one producer, the same in every run.
type payloads struct {
	Workload
	source *rand.PCG
	random *rand.Rand
	// samples are the values of the payload file, shared by all producers.
	samples [][]byte
}

func newPayloads(w Workload, producer int) *payloads {
	source := rand.NewPCG(1, uint64(producer))
	return &payloads{Workload: w, source: source, random: rand.New(source)}
}

// fill writes random bytes followed by the compressible share of repeated text.
func (p *payloads) fill(value []byte) {
	at := 0
	for noise := int(float64(len(value)) * (1 - p.Compressibility)); at < noise && at+8 <= len(value); at += 8 {
		binary.LittleEndian.PutUint64(value[at:], p.source.Uint64())
	}
	for at < len(value) {
		at += copy(value[at:], `{"type":"order","status":"accepted","currency":"EUR"},`)
	}
}

// value returns a value of random size, reusing the contents of buffer: filling
// every record would make the generator the bottleneck.
func (p *payloads) value(buffer []byte) []byte {
	if p.samples != nil {
		return append(buffer[:0], p.samples[p.random.IntN(len(p.samples))]...)
	}
	size := p.RecordBytes + p.random.IntN(max(p.RecordBytesMax-p.RecordBytes, 0)+1)
	if len(buffer) != size {
		buffer = append(buffer[:0], make([]byte, size)...)
		p.fill(buffer)
	}
	return buffer
}

// key draws a key whose frequency falls with its rank to the power of KeySkew,
// by inverting the continuous form of Zipf's distribution.
func (p *payloads) key(buffer []byte) []byte {
	if p.Keys == 0 {
		return nil
	}
	limit, u := float64(p.Keys)+1, p.random.Float64()
	rank := math.Pow(limit, u)
	if power := 1 - p.KeySkew; math.Abs(power) > 1e-6 {
		rank = math.Pow(1+u*(math.Pow(limit, power)-1), 1/power)
	}
	return strconv.AppendInt(append(buffer[:0], "key-"...), min(int64(rank), int64(p.Keys)), 10)
}

// epoch makes stamps monotonic. Producers and consumers share one process.
var epoch = time.Now()

func stamp(value []byte, at time.Time) {
	if len(value) >= stampBytes {
		binary.BigEndian.PutUint64(value, uint64(at.Sub(epoch)))
	}
}

func stampOf(value []byte) time.Time {
	if len(value) < stampBytes {
		return time.Time{}
	}
	return epoch.Add(time.Duration(binary.BigEndian.Uint64(value)))
}
