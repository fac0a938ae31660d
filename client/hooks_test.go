package client

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	wire "ringlog/internal/nativewire"
)

type traceKey struct{}

func TestProduceHooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		var results []error
		c := n.connect(t, Config{Hooks: Hooks{
			OnProduce: func(ctx context.Context, r *Record) context.Context {
				r.Headers[0].Value[0] = 'x'
				r.Headers = append(r.Headers, Header{Key: []byte("trace")})
				if r.Key != nil {
					panic("a bug")
				}
				return context.WithValue(ctx, traceKey{}, ctx.Value(traceKey{}).(int)+1)
			},
			OnProduced: func(ctx context.Context, r Record, _ Result, err error) {
				if len(r.Headers) != 2 || r.Value == nil || r.Key == nil && ctx.Value(traceKey{}) != 2 {
					t.Errorf("got record %+v and trace %v", r, ctx.Value(traceKey{}))
				}
				results = append(results, err)
			},
		}})
		p := n.producer(c, ProducerConfig{})
		ctx := context.WithValue(t.Context(), traceKey{}, 1)
		headers := []Header{{Key: []byte("k"), Value: []byte("v")}, {}}
		r := Record{Topic: "t", Value: []byte{}, Headers: headers[:1]}
		_, err := p.Produce(ctx, r)
		n.check(errors.Join(err, p.ProduceAsync(ctx, r, nil), p.Flush(ctx)))
		n.produceCode.Store(87)
		n.check(p.ProduceAsync(ctx, r, nil))
		n.wantErr(p.Flush(ctx), ErrInvalidRecord, "") // the hook does not count as its callback
		r.Key = []byte("panics")
		n.wantErr(p.ProduceAsync(ctx, r, nil), errPanic, "a bug")
		if !slices.EqualFunc(results, []error{nil, nil, ErrInvalidRecord, errPanic}, errors.Is) {
			t.Errorf("OnProduced got %v", results)
		}
		if string(headers[0].Value) != "v" || headers[1].Key != nil {
			t.Errorf("the caller's headers are now %q", headers)
		}
	})
}

func TestPartitioner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		c := n.connect(t, Config{})
		config := ProducerConfig{TransactionalID: "x", Partitioner: func(r Record, partitions int32) int32 {
			if r.Value == nil {
				return DefaultPartition(r, partitions)
			}
			return int32(int8(r.Value[0]))
		}}
		p, plain := n.producer(c, config), n.producer(c, ProducerConfig{})
		for _, key := range []string{"", "a", "b", "c", "d"} {
			got, err := p.Produce(t.Context(), Record{Topic: "t", Key: []byte(key)})
			want, plainErr := plain.Produce(t.Context(), Record{Topic: "t", Key: []byte(key)})
			n.check(errors.Join(err, plainErr))
			n.wantCount("default partition", int64(got.Partition), int64(want.Partition))
		}
		n.check(p.ProduceAsync(t.Context(), Record{Topic: "t"}, nil))
		got, err := p.Produce(t.Context(), Record{Topic: "t", Value: []byte{3}})
		n.check(err)
		n.wantCount("chosen partition", int64(got.Partition), 3)
		for text, value := range map[string][]byte{"returned 4": {4}, "returned -1": {255}, "index out of range": {}} {
			n.wantErr(p.ProduceAsync(t.Context(), Record{Topic: "t", Value: value}, nil), ErrInvalidRequest, text)
		}
		n.wantErr(p.CommitTransaction(t.Context()), ErrInvalidRequest, "Partitioner")
		config.ManualPartition = true
		_, err = c.NewProducer(t.Context(), config)
		n.wantErr(err, ErrInvalidRequest, "both")
	})
}

func TestStatsOfProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		c := n.connect(t, Config{})
		p := n.producer(c, ProducerConfig{Linger: time.Second, BufferBytes: 1 << 20, ManualPartition: true})
		n.send(p, 10, nil)
		if s := c.Stats(); s.BufferedBytes != 10*(1000+recordOverheadBytes) || s.BufferCapacity != 1<<20 || s.ProduceLatency != (Latency{}) {
			t.Errorf("while lingering: %+v", s)
		}
		<-time.After(2 * time.Second)
		n.check(p.Close(t.Context()))
		want := Latency{1, time.Second, time.Second, time.Second, time.Second, time.Second}
		if s := c.Stats(); s.BufferedBytes+s.BufferCapacity != 0 || s.BytesProduced/500 != 20 || s.ProduceLatency != want {
			t.Errorf("after Close: %+v", s)
		}
	})
}

func TestLatencyPercentiles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var h histogram
	durations := []time.Duration{0, math.MaxInt64}
	for len(durations) < 10_000 {
		durations = append(durations, time.Duration(random.Int64N(1<<random.IntN(40))))
	}
	for _, d := range durations {
		h.add(d)
	}
	slices.Sort(durations)
	l := h.summary()
	for rank, got := range map[int]time.Duration{5000: l.P50, 9900: l.P99, 9990: l.P999, 10_000: l.Max} {
		if want := durations[rank-1]; got < want || got-want > want/8 {
			t.Errorf("rank %d: %v, want %v", rank, got, want)
		}
	}
}

func TestRecordStaysOnTheStackWithoutHooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		p, ctx := n.producer(n.connect(t, Config{}), lingering), t.Context()
		allocations := testing.AllocsPerRun(1000, func() {
			key, value := [4]byte{1}, [8]byte{2}
			_ = p.ProduceAsync(ctx, Record{Topic: "t", Key: key[:], Value: value[:], Headers: []Header{{Key: key[:]}}}, nil)
		})
		if allocations > 0 {
			t.Errorf("%v allocations per record", allocations)
		}
	})
}

// OnProduced must not count as the callback of a record whose batch was split, nor hide a callback that it has.
func TestSplitBatchWithHookReportsFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(fakeNetwork)
		c := n.connect(t, Config{Hooks: Hooks{OnProduced: func(context.Context, Record, Result, error) {}}})
		p := n.producer(c, ProducerConfig{Linger: time.Second})
		n.produceCode.Store(int32(wire.CodeTooLarge))
		n.send(p, 3, func(Result, error) {})
		n.check(p.Flush(t.Context()))
		n.send(p, 3, func(Result, error) {})
		n.send(p, 1, nil)
		n.wantErr(p.Flush(t.Context()), ErrTooLarge, "")
	})
}
