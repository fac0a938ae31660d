package readcache

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"ringlog/buffer"
)

type testCache struct {
	*Cache
	now time.Duration
}

func newTestCache(t interface{ Fatal(...any) }, slabs int64) *testCache {
	c := new(testCache)
	var err error
	if c.Cache, err = New(Options{Bytes: slabs * slabBytes, Synchronous: true, Now: func() time.Duration { return c.now }}); err != nil {
		t.Fatal(err)
	}
	return c
}

// content has random bytes, and some pages of zeros.
func content(seed byte, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	for at := 0; at+3*pageBytes < size; at += 100_000 {
		clear(data[at : at+3*pageBytes])
	}
	return data
}

// scan offers data in pieces as a reader would, and returns how many bytes were found instead.
func (c *testCache) scan(t *testing.T, source Source, f *File, data []byte) (found int) {
	const piece = slabBytes / 4
	got := make([]byte, piece)
	for at := 0; at < len(data); at += piece {
		if c.Read(f, got, int64(at)) == Missed {
			c.Offer(Offer{Source: source, File: f, Position: int64(at), Data: data[at : at+piece]})
			continue
		}
		if !bytes.Equal(got, data[at:at+piece]) {
			t.Fatalf("wrong bytes at %d", at)
		}
		found += piece
	}
	return found
}

func TestReadsNeverReturnOtherBytes(t *testing.T) {
	const size = 3 * slabBytes
	versions := [][]byte{content(1, size), content(2, size), content(3, size)}
	rapid.Check(t, func(t *rapid.T) {
		c := newTestCache(t, 4)
		defer c.Close()
		files, version := []*File{new(File), new(File)}, []int{0, 1}
		draw := func(t *rapid.T) (i, from, to int) {
			from = rapid.IntRange(0, size-1).Draw(t, "from")
			length := rapid.SampledFrom([]int{1, 5000, 70_000, slabBytes, size}).Draw(t, "length")
			return rapid.IntRange(0, 1).Draw(t, "file"), from, min(from+length, size)
		}
		t.Repeat(map[string]func(*rapid.T){
			"offer": func(t *rapid.T) {
				i, from, to := draw(t)
				source := rapid.SampledFrom([]Source{Appended, Loaded}).Draw(t, "source")
				c.Offer(Offer{Source: source, File: files[i], Position: int64(from), Data: versions[version[i]][from:to]})
			},
			"read": func(t *rapid.T) {
				i, from, to := draw(t)
				got := make([]byte, to-from)
				if c.Read(files[i], got, int64(from)) != Missed && !bytes.Equal(got, versions[version[i]][from:to]) {
					t.Fatal("wrong bytes")
				}
			},
			"change": func(t *rapid.T) {
				i, from, to := draw(t)
				c.Drop(files[i])
				c.Offer(Offer{File: files[i], Position: int64(from), Data: versions[version[i]][from:to]}) // one that was queued
				if c.Has(files[i], int64(from), int64(to)) {
					t.Fatal("a dropped file has bytes")
				}
				files[i], version[i] = new(File), (version[i]+1)%len(versions)
			},
			"reclaim": func(t *rapid.T) {
				s := c.filled[rapid.IntRange(0, int(sources)-1).Draw(t, "list")].oldest
				if size := unix.Getpagesize(); s != nil {
					discard(s.memory[rapid.IntRange(0, slabBytes/size-1).Draw(t, "page")*size:][:size])
				}
			},
			"age": func(*rapid.T) { c.now += staleAfter },
			"": func(t *rapid.T) {
				var sum int64
				for _, f := range files {
					for _, s := range f.spans {
						sum += s.to - s.from
					}
				}
				if sum != c.Bytes() || sum > c.LimitBytes() {
					t.Fatalf("the files have %d bytes, and the cache counts %d of %d", sum, c.Bytes(), c.LimitBytes())
				}
			},
		})
	})
}

func TestOneUnverifiedByteMakesAReadUnverified(t *testing.T) {
	c, f := newTestCache(t, 2), new(File)
	defer c.Close()
	c.Offer(Offer{File: f, Data: []byte("ab"), Verified: true})
	c.Offer(Offer{File: f, Data: []byte("abc")})
	for length, want := range map[int]Result{2: Verified, 3: Unverified, 4: Missed} {
		if got := c.Read(f, make([]byte, length), 0); got != want {
			t.Errorf("%d bytes: result %d, want %d", length, got, want)
		}
	}
}

const noPageOut = "the kernel cannot be made to reclaim pages; the test runs on Linux 5.4 and later"

func TestKernelTakesFullSlabs(t *testing.T) {
	c, f, data := newTestCache(t, 4), new(File), content(1, 2*slabBytes)
	defer c.Close()
	c.scan(t, Loaded, f, data)
	if err := unix.Madvise(c.memory.bytes, unix.MADV_PAGEOUT); err != nil {
		t.Skip(noPageOut)
	}
	if found := c.scan(t, Loaded, f, data); found == len(data) {
		t.Error("the kernel could not take any page")
	}
	c.scan(t, Loaded, f, data)
}

func TestScanLargerThanTheCacheKeepsItsBeginning(t *testing.T) {
	c, f, data := newTestCache(t, 8), new(File), content(1, 10*slabBytes)
	defer c.Close()
	c.scan(t, Loaded, f, data)
	if found := c.scan(t, Loaded, f, data); found != 8*slabBytes {
		t.Errorf("the second scan found %d bytes", found)
	}
	c.now += staleAfter
	other := new(File)
	c.scan(t, Loaded, other, data[:4*slabBytes])
	if !c.Has(other, 0, 4*slabBytes) {
		t.Error("bytes that nobody reads any more were not replaced")
	}
}

func TestAppendsAndLoadsShareAFullCache(t *testing.T) {
	c, written, read, data := newTestCache(t, 8), new(File), new(File), content(1, 12*slabBytes)
	defer c.Close()
	c.scan(t, Appended, written, data)
	if !c.Has(written, 4*slabBytes, 12*slabBytes) {
		t.Fatal("the cache lacks the latest appends")
	}
	c.scan(t, Loaded, read, data)
	if !c.Has(written, 8*slabBytes, 12*slabBytes) || !c.Has(read, 0, 4*slabBytes) {
		t.Errorf("%d slabs have appends and %d loads", c.filled[Appended].count, c.filled[Loaded].count)
	}
}

func TestDroppedFilesAreReusedAndTrimmed(t *testing.T) {
	c, f, data := newTestCache(t, 8), new(File), content(1, 3*slabBytes)
	defer c.Close()
	c.scan(t, Loaded, f, data)
	c.Drop(f)
	c.scan(t, Appended, new(File), data[:slabBytes])
	c.copier.trim()
	if c.slabs != 3 || c.unused.count != 2 || !c.unused.oldest.isZero(slabPages-1) {
		t.Errorf("%d slabs were made, and %d have no pages", c.slabs, c.unused.count)
	}
}

func TestSmallOffersHaveABoundedIndex(t *testing.T) {
	c, f := newTestCache(t, 2), new(File)
	defer c.Close()
	for i := range int64(10_000) {
		c.Offer(Offer{Source: Appended, File: f, Position: 2 * i, Data: []byte{1}})
	}
	if len(f.spans) == 0 || len(f.spans) > 2*slabSpansMax {
		t.Errorf("%d spans", len(f.spans))
	}
}

func TestCloseReleasesOffers(t *testing.T) {
	c, err := New(Options{Bytes: 64 * slabBytes, Cores: 1, Now: func() time.Duration { return 0 }})
	if err != nil {
		t.Fatal(err)
	}
	pool, f := buffer.NewPool("test", 32*slabBytes), new(File)
	offer := func(position int64) {
		b := pool.TryGet(slabBytes)
		defer b.Release()
		c.Offer(Offer{Source: Loaded, File: f, Position: position, Data: b.Bytes(), Buffer: b, QueueBytesMax: 4 * slabBytes})
	}
	for i := range int64(40) {
		offer(i * slabBytes)
		if held := pool.InUseBytes(); held > 5*slabBytes {
			t.Fatalf("the queue holds %d bytes", held)
		}
	}
	c.Close()
	offer(0)
	if err := pool.Close(); err != nil {
		t.Error(err)
	}
	if c.Bytes() == 0 || c.Read(f, make([]byte, 1), 0) != Missed {
		t.Errorf("%d bytes were copied, or a closed cache was read", c.Bytes())
	}
}

// A process may have only about 65,000 mappings, and a large cache has more slabs than that.
func TestSlabsDoNotFragmentTheMapping(t *testing.T) {
	c := newTestCache(t, 16)
	defer c.Close()
	data := content(1, 3*slabBytes/2)
	for i := range 8 {
		c.scan(t, Source(i)%sources, new(File), data)
	}
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Fatal(err)
	}
	var start, pieces int64
	_, _ = fmt.Sscanf(fmt.Sprintf("%p", c.memory.bytes), "0x%x", &start)
	for line := range strings.Lines(string(maps)) {
		var from int64
		if _, err := fmt.Sscanf(line, "%x-", &from); err == nil && from >= start && from < start+c.LimitBytes() {
			pieces++
		}
	}
	if pieces == 0 || pieces > 4 {
		t.Errorf("the mapping has %d pieces", pieces)
	}
}
