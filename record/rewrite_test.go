package record

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
)

func mustBuild(t *testing.T, options BuilderOptions, add func(*Builder)) Batch {
	t.Helper()
	var b Builder
	b.Reset(options)
	add(&b)
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

// Rewrite gives what building the kept records gives, below and above the size at which it streams.
func TestRewriteEqualsBuild(t *testing.T) {
	for codec := range Codec(codecCount) {
		for _, size := range []int{10, rewritePlainBytesMax + 1} {
			value, keep := bytes.Repeat([]byte("v"), size), []bool{false, true, true, false}
			records := func(keep []bool) func(*Builder) {
				return func(b *Builder) {
					for i, v := range [][]byte{value, value, nil, {}} {
						if keep == nil || keep[i] {
							b.AppendAt(int32(i), 1000-int64(i), []byte{byte(i)}, v, Header{Key: []byte("h"), Value: []byte("x")})
						}
					}
					b.SetLastOffsetDelta(3)
				}
			}
			source := mustBuild(t, BuilderOptions{Codec: CodecLZ4}, records(nil))
			var w Rewriter
			got, err := w.Rewrite(source, BuilderOptions{Codec: codec, DeleteHorizonMillis: 5000}, keep, 1<<30)
			if err = errors.Join(err, Check(got)); err != nil {
				t.Fatal(codec, err)
			}
			want := mustBuild(t, BuilderOptions{DeleteHorizonMillis: 5000}, records(keep))
			plain, err := Decompress(nil, got.Codec(), got.Payload(), 1<<30)
			if err != nil || got.Codec() != codec || !bytes.Equal(plain, want.Payload()) || !bytes.Equal(got[lastOffsetDeltaAt:HeaderBytes], want[lastOffsetDeltaAt:HeaderBytes]) {
				t.Errorf("%v, values of %d bytes: the batch differs, %v", codec, size, err)
			}
			if _, err := w.Rewrite(source, BuilderOptions{Codec: codec, DeleteHorizonMillis: 5000}, keep, len(got)-1); !errors.Is(err, ErrRewriteTooLarge) {
				t.Errorf("%v above its limit: %v", codec, err)
			}
		}
	}
}

func TestSkimReturnsTheSameKeysInEveryCodec(t *testing.T) {
	longest, large := bytes.Repeat([]byte("k"), skimKeyBytesMax), make([]byte, 2*windowBytes)
	digest := sha256.Sum256(large)
	for codec := range Codec(codecCount) {
		var r Reader
		r.Skim(mustBuild(t, BuilderOptions{Codec: codec}, func(b *Builder) {
			for _, key := range [][]byte{nil, {}, []byte("k"), longest, large} {
				b.Append(7, key, large)
				b.Append(7, key, nil)
			}
		}))
		for _, key := range [][]byte{nil, {}, []byte("k"), longest, digest[:]} {
			for _, tombstone := range []bool{false, true} {
				if got := r.Record(); !r.Next() || !bytes.Equal(got.Key, key) || (got.Key == nil) != (key == nil) || (got.Value == nil) != tombstone || got.Timestamp != 7 {
					t.Fatalf("%v: record %d has a key of %d bytes, want %d; %v", codec, got.Offset, len(got.Key), len(key), r.Err())
				}
			}
		}
		r.Close()
	}
}

func TestLargeRecordsNeedLittleMemory(t *testing.T) {
	const size = DecompressedBytesMax + 1
	batch := mustBuild(t, BuilderOptions{Codec: CodecLZ4}, func(b *Builder) { b.Append(1, nil, make([]byte, size)); b.Append(2, nil, nil) })
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	offset, _, _, err := FindTimestamp(batch, 2)
	_, rewriteErr := new(Rewriter).Rewrite(batch, BuilderOptions{Codec: CodecGzip}, nil, 1<<20)
	_, plainErr := new(Rewriter).Rewrite(batch, BuilderOptions{}, nil, 1<<20)
	runtime.ReadMemStats(&after)
	if offset != 1 || err != nil || rewriteErr != nil || !errors.Is(plainErr, ErrRewriteTooLarge) {
		t.Fatal(offset, err, rewriteErr, plainErr)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > size*3/4 {
		t.Errorf("allocated %d bytes for a record of %d", allocated, size)
	}
}

func TestSnappyRing(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var plain []byte
	for len(plain) < 1<<20 { // repetitions within 500 bytes, between random bytes
		for range 300 {
			plain = append(plain, byte(random.Uint32()))
		}
		plain = append(plain, slices.Repeat(plain[len(plain)-1-random.IntN(200):], 3)...)
	}
	for chunk := range slices.Chunk(plain[:1<<20], 1<<16) {
		var s snappyRing
		var got []byte
		for s.reset(s2.EncodeSnappy(nil, slices.Concat(chunk, chunk[:1000])), make([]byte, len(chunk))); !s.done(); {
			got = append(got, s.next(1+random.IntN(3000))...)
		}
		if !bytes.Equal(got, slices.Concat(chunk, chunk[:1000])) {
			t.Fatalf("%d bytes were decoded to %d others", len(chunk)+1000, len(got))
		}
	}
	for offset, want := range map[uint32]int{1: snappyKeepBytes, snappyRingBytesMax: snappyRingBytesMax, snappyRingBytesMax + 1: 0} {
		size, err := snappyRingBytes(binary.LittleEndian.AppendUint32([]byte{1, 3}, offset))
		if size != want || errors.Is(err, ErrDecompressedTooLarge) != (want == 0) {
			t.Errorf("a copy from %d bytes back: a ring of %d, %v", offset, size, err)
		}
	}
}
