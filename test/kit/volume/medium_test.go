package volume

import (
	"bytes"
	"maps"
	"slices"
	"testing"
)

const (
	blockBytes = 4096
	// testOffset is clear of the superblock, and a block there spans two chunks.
	testOffset = chunkBytes - blockBytes/2
)

func block(letter byte) []byte { return bytes.Repeat([]byte{letter}, blockBytes) }

func (m *medium) put(offset int64, letter byte) { m.completeWrite(m.beginWrite(offset, block(letter))) }

func (m *medium) flush() { m.completeFlush(m.beginFlush()) }

// sectorsAt returns a letter for each sector of a block.
func (m *medium) sectorsAt(t *testing.T, offset int64) (letters string) {
	for sector := range slices.Chunk(m.image[offset:][:blockBytes], SectorBytes) {
		if bytes.Count(sector, sector[:1]) != SectorBytes {
			t.Fatalf("a sector is torn: %q", sector)
		}
		letters += string(sector[:1])
	}
	return letters
}

// outcomes runs a script, which ends with a cut, on blocks of "o" with many seeds. It returns the sorted contents
// that the block at offset can have afterwards, with "torn" for all mixed ones.
func outcomes(t *testing.T, volatile bool, offset int64, script func(*medium)) []string {
	found := map[string]bool{}
	for seed := range uint64(100) {
		m := newMedium(bytes.Repeat([]byte("o"), 2*chunkBytes), Power{VolatileCache: volatile, Seed: seed})
		script(m)
		m.powerOn()
		letters := m.sectorsAt(t, offset)
		if bytes.Count([]byte(letters), []byte(letters[:1])) == len(letters) {
			found[letters[:1]] = true
		} else {
			found["torn"] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

func TestWhatSurvivesACut(t *testing.T) {
	durable, lost, undecided := []string{"a"}, []string{"o"}, []string{"a", "o", "torn"}
	for name, test := range map[string]struct {
		script                  func(*medium)
		withoutCache, withCache []string
	}{
		"in flight": {func(m *medium) {
			m.beginWrite(testOffset, block('a'))
			m.flush()
			m.cut()
		}, undecided, undecided},
		"completed": {func(m *medium) {
			m.put(testOffset, 'a')
			m.cut()
		}, durable, undecided},
		"flushed": {func(m *medium) {
			m.put(testOffset, 'a')
			m.flush()
			m.cut()
		}, durable, durable},
		"completed during the flush": {func(m *medium) {
			w := m.beginWrite(testOffset, block('a'))
			covered := m.beginFlush()
			m.completeWrite(w)
			m.completeFlush(covered)
			m.cut()
		}, durable, undecided},
		"flush completed after the cut": {func(m *medium) {
			m.put(testOffset, 'a')
			covered := m.beginFlush()
			m.cut()
			m.completeFlush(covered)
		}, durable, undecided},
		"overwritten in the cache": {func(m *medium) {
			m.put(testOffset, 'b')
			m.put(testOffset, 'a')
			m.cut()
		}, durable, []string{"a", "b", "o", "torn"}},
		"overwritten after the flush": {func(m *medium) {
			m.put(testOffset, 'b')
			covered := m.beginFlush()
			m.put(testOffset, 'a')
			m.completeFlush(covered)
			m.cut()
		}, durable, []string{"a", "b", "torn"}},
		"completed out of order": {func(m *medium) {
			w := m.beginWrite(testOffset, block('a'))
			m.put(testOffset, 'b')
			m.completeWrite(w)
			m.flush()
			m.cut()
		}, durable, durable},
		"written after the cut": {func(m *medium) {
			m.cut()
			m.put(testOffset, 'a')
			m.put(testOffset, 'b')
			m.flush()
		}, lost, lost},
		"flush ignored": {func(m *medium) {
			m.ignoresFlushes = true
			m.put(testOffset, 'a')
			m.flush()
			m.cut()
		}, durable, lost},
	} {
		if got := outcomes(t, false, testOffset, test.script); !slices.Equal(got, test.withoutCache) {
			t.Errorf("%s, without a cache: the block can be %v, want %v", name, got, test.withoutCache)
		}
		if got := outcomes(t, true, testOffset, test.script); !slices.Equal(got, test.withCache) {
			t.Errorf("%s, with a cache: the block can be %v, want %v", name, got, test.withCache)
		}
	}
}

func TestSuperblockIsNeverTorn(t *testing.T) {
	script := func(m *medium) {
		m.SuperblockOffset = blockBytes
		m.beginWrite(0, bytes.Repeat(block('a'), 3))
		m.cut()
	}
	if got := outcomes(t, false, blockBytes, script); !slices.Equal(got, []string{"a", "o"}) {
		t.Errorf("the superblock can be %v", got)
	}
	if got := outcomes(t, false, 2*blockBytes, script); !slices.Contains(got, "torn") {
		t.Errorf("the next block can only be %v", got)
	}
}

func TestReadsSeeWritesUntilPowerOn(t *testing.T) {
	m := newMedium(make([]byte, 2*chunkBytes), Power{VolatileCache: true})
	m.put(0, 'a')
	m.cut()
	m.put(testOffset, 'b')
	if got := m.sectorsAt(t, 0) + m.sectorsAt(t, testOffset); got != "aaaaaaaabbbbbbbb" {
		t.Errorf("the sectors are %q", got)
	}
}

func TestFullCacheWritesBackItsOldestWrite(t *testing.T) {
	m := newMedium(make([]byte, 2<<20), Power{VolatileCache: true})
	m.ignoresFlushes = true
	m.put(0, 'a')
	for range cacheBytesMax >> 20 {
		m.completeWrite(m.beginWrite(1<<20, m.image[:1<<20]))
	}
	m.cut()
	if damage := m.powerOn(); damage.Lost != cacheBytesMax>>20 || m.sectorsAt(t, 0) != "aaaaaaaa" {
		t.Errorf("%+v, and the oldest write is %q", damage, m.sectorsAt(t, 0))
	}
}

// cutManyWrites leaves every other write in flight.
func cutManyWrites(seed uint64) (*medium, Damage) {
	m := newMedium(bytes.Repeat([]byte("o"), 20*blockBytes), Power{VolatileCache: true, Seed: seed})
	for offset := int64(0); offset < int64(len(m.image)); offset += 2 * blockBytes {
		m.beginWrite(offset, block('a'))
		m.put(offset+blockBytes, 'a')
	}
	m.cut()
	return m, m.powerOn()
}

func TestDamageDescribesTheImage(t *testing.T) {
	for seed := range uint64(20) {
		m, damage := cutManyWrites(seed)
		want := Damage{Overtaken: 10}
		for offset := int64(0); offset < int64(len(m.image)); offset += blockBytes {
			switch m.sectorsAt(t, offset) {
			case "aaaaaaaa":
			case "oooooooo":
				want.Lost++
			default:
				want.Torn = append(want.Torn, Extent{offset, blockBytes})
			}
		}
		slices.SortFunc(damage.Torn, func(a, b Extent) int { return int(a.Offset - b.Offset) })
		if damage.Lost != want.Lost || damage.Overtaken != want.Overtaken || !slices.Equal(damage.Torn, want.Torn) {
			t.Errorf("seed %d: the damage is %+v, want %+v", seed, damage, want)
		}
		if again, _ := cutManyWrites(seed); !bytes.Equal(again.image, m.image) {
			t.Errorf("seed %d gives two different images", seed)
		}
		survived := bytes.Clone(m.image)
		m.cut()
		if m.powerOn(); !bytes.Equal(m.image, survived) {
			t.Errorf("seed %d: a second cut has changed the image", seed)
		}
	}
}
