package volume

// The medium decides what survives a power cut. It has no clock: the server tells it when requests begin and complete.
//
// A write changes the image when it completes. Without a volatile cache it is then durable. With one, it is durable
// once a flush that began after its completion has completed, or once the cache has overflowed. Until then the medium
// keeps the bytes that it replaced. A cut undoes all cached writes, and then gives each of them, and each write in
// flight, a fate of its own: it is stored whole, lost, or torn at sector boundaries.

import (
	"bytes"
	"math/rand/v2"
	"slices"
)

const (
	// SectorBytes is the unit that is written atomically.
	SectorBytes     = 512
	superblockBytes = 4096
	cacheBytesMax   = 32 << 20
	// chunkBytes is the unit in which the image is saved from the writes that follow a cut.
	chunkBytes = 64 << 10
)

// Power describes how a device behaves in a power cut.
type Power struct {
	VolatileCache bool
	Seed          uint64
	// SuperblockOffset is the start of 4 KiB that are never torn. ext4 and Btrfs overwrite their superblock in place,
	// and do not mount if its checksum is wrong.
	SuperblockOffset int64
}

// Extent is a range of a device.
type Extent struct{ Offset, Bytes int64 }

// Contains reports whether the extent has the byte at offset.
func (e Extent) Contains(offset int64) bool { return e.Offset <= offset && offset < e.Offset+e.Bytes }

// Damage is what one cut did to the writes that were not durable.
type Damage struct {
	Lost int
	Torn []Extent
	// Overtaken counts the writes in flight that began before one that had completed.
	Overtaken int
}

type write struct {
	offset         int64
	data, replaced []byte
	// began and completed are positions in the sequence of all events.
	began, completed uint64
}

type medium struct {
	Power
	image          []byte
	random         *rand.Rand
	ignoresFlushes bool

	events uint64
	// newestCompleted is when the newest of the completed writes began.
	newestCompleted uint64
	inFlight        []*write
	// cached is in the order of completion.
	cached      []*write
	cachedBytes int

	// off lasts from a cut until powerOn. The fields above then stay as they were at the cut, except for the image.
	off bool
	// savedChunks has the parts of the image that have changed since the cut, by offset.
	savedChunks map[int64][]byte
}

func newMedium(image []byte, power Power) *medium {
	return &medium{Power: power, image: image, random: rand.New(rand.NewPCG(power.Seed, 0)), savedChunks: map[int64][]byte{}}
}

// beginWrite copies data.
func (m *medium) beginWrite(offset int64, data []byte) *write {
	w := &write{offset: offset, data: bytes.Clone(data)}
	if !m.off {
		m.events++
		w.began = m.events
		m.inFlight = append(m.inFlight, w)
	}
	return w
}

func (m *medium) completeWrite(w *write) {
	target := m.image[w.offset:][:len(w.data)]
	if m.off {
		m.saveChunks(w)
		copy(target, w.data)
		return
	}
	m.events++
	w.completed = m.events
	m.newestCompleted = max(m.newestCompleted, w.began)
	m.inFlight = slices.DeleteFunc(m.inFlight, func(other *write) bool { return other == w })
	if m.VolatileCache {
		w.replaced = bytes.Clone(target)
		m.cached = append(m.cached, w)
		m.cachedBytes += len(w.data)
	}
	copy(target, w.data)
	for m.cachedBytes > cacheBytesMax {
		m.persistOldest()
	}
}

func (m *medium) saveChunks(w *write) {
	for at := w.offset - w.offset%chunkBytes; at < w.offset+int64(len(w.data)); at += chunkBytes {
		if m.savedChunks[at] == nil {
			m.savedChunks[at] = bytes.Clone(m.image[at:min(at+chunkBytes, int64(len(m.image)))])
		}
	}
}

// beginFlush returns the argument for completeFlush.
func (m *medium) beginFlush() (covered uint64) { return m.events }

func (m *medium) completeFlush(covered uint64) {
	if m.off || m.ignoresFlushes {
		return
	}
	for len(m.cached) > 0 && m.cached[0].completed <= covered {
		m.persistOldest()
	}
}

func (m *medium) persistOldest() {
	m.cachedBytes -= len(m.cached[0].data)
	m.cached[0] = nil
	m.cached = m.cached[1:]
}

// cut fixes what can survive. Reads still see every completed write until powerOn.
func (m *medium) cut() { m.off = true }

// powerOn follows a cut, once no request is in flight any more.
func (m *medium) powerOn() (damage Damage) {
	for at, chunk := range m.savedChunks {
		copy(m.image[at:], chunk)
	}
	for _, w := range slices.Backward(m.cached) {
		copy(m.image[w.offset:], w.replaced)
	}
	for _, w := range m.inFlight {
		if w.began < m.newestCompleted {
			damage.Overtaken++
		}
	}
	odds := m.drawOdds()
	for _, w := range slices.Concat(m.cached, m.inFlight) {
		sectors := m.drawSectors(w, odds)
		m.store(w, sectors)
		switch {
		case !slices.Contains(sectors, true):
			damage.Lost++
		case slices.Contains(sectors, false):
			damage.Torn = append(damage.Torn, Extent{w.offset, int64(len(w.data))})
		}
	}
	clear(m.savedChunks)
	m.inFlight, m.cached, m.cachedBytes = nil, nil, 0
	m.off = false
	return damage
}

// odds are the probabilities that a write is lost or torn.
type odds struct{ lost, torn float64 }

// drawOdds varies the severity of cuts, because some bugs need a single hole among intact writes, and others a total loss.
func (m *medium) drawOdds() odds {
	if m.ignoresFlushes {
		// The image returns to an earlier moment. So the file system is intact, and only its user can notice the loss.
		return odds{lost: 1}
	}
	choices := [...]odds{{lost: 1}, {lost: 0.4, torn: 0.4}, {lost: 0.1, torn: 0.2}, {torn: 0.8}}
	return choices[m.random.IntN(len(choices))]
}

// drawSectors returns for each sector of a write whether it survives.
func (m *medium) drawSectors(w *write, odds odds) []bool {
	sectors := make([]bool, len(w.data)/SectorBytes)
	fate := m.random.Float64()
	if fate < odds.lost {
		return sectors
	}
	survives := func(int) bool { return true }
	if fate < odds.lost+odds.torn {
		survives = m.drawTear(len(sectors))
	}
	superblock := Extent{m.SuperblockOffset, superblockBytes}
	for i := range sectors {
		offset := w.offset + int64(i)*SectorBytes
		if i > 0 && superblock.Contains(offset) && superblock.Contains(offset-SectorBytes) {
			sectors[i] = sectors[i-1]
		} else {
			sectors[i] = survives(i)
		}
	}
	return sectors
}

// drawTear returns a pattern that keeps the start of a write, its end, all but one sector, or scattered sectors.
func (m *medium) drawTear(sectors int) (survives func(sector int) bool) {
	edge := m.random.IntN(sectors)
	patterns := [...]func(int) bool{
		func(sector int) bool { return sector <= edge },
		func(sector int) bool { return sector >= edge },
		func(sector int) bool { return sector != edge },
		func(int) bool { return m.random.IntN(2) == 0 },
	}
	return patterns[m.random.IntN(len(patterns))]
}

func (m *medium) store(w *write, sectors []bool) {
	for i, survives := range sectors {
		if survives {
			copy(m.image[w.offset+int64(i)*SectorBytes:], w.data[i*SectorBytes:][:SectorBytes])
		}
	}
}
