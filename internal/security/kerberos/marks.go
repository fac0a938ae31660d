package kerberos

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"
)

// The file is a salt followed by slots; see docs/format/metadata.md.
const (
	slotBytes     = 16
	slotCount     = 1<<16 - 1
	markFileBytes = (1 + slotCount) * slotBytes

	// markLead limits a client to one write per second, and delays it by at most that after a restart.
	markLead = time.Second

	// markWaitersMax bounds the logins that wait for a hung disk.
	markWaitersMax = 1024
)

var errMarksBusy = errors.New("too many logins are waiting for the metadata disk")

// marks prevent replays after a restart. A client's mark is a durable upper bound of its accepted timestamps.
// It follows that client's clock, so a wrong clock does not delay the others.
type marks struct {
	file  *os.File
	salt  []byte // keeps users from choosing a name that shares another's slot
	slots [slotCount]struct {
		mu               sync.Mutex
		atStart, durable int64 // Unix microseconds; atStart is 0 if the slot was unused or damaged
	}
}

// loadMarks fills a new file, so that later writes need no space, and resets damaged slots.
// It calls found before that erases the evidence. filled says whether the file had its full size; latest is its highest mark, or 0.
func loadMarks(file *os.File, found func(damaged, filled bool, latest int64) error) (*marks, error) {
	data := make([]byte, markFileBytes)
	n, err := file.ReadAt(data, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	rand.Read(data[n:])
	m := &marks{file: file, salt: bytes.Clone(data[:slotBytes])}
	unused, damaged, latest := m.encode(0), false, int64(0)
	for i := range m.slots {
		stored := data[(1+i)*slotBytes:][:slotBytes]
		if mark := int64(binary.BigEndian.Uint64(stored)); bytes.Equal(stored, m.encode(mark)) {
			m.slots[i].atStart, latest = mark, max(latest, mark)
		} else {
			damaged = true
			copy(stored, unused)
		}
	}
	if err = found(damaged, n == markFileBytes, latest); err == nil && damaged {
		_, err = file.WriteAt(data, 0)
	}
	return m, errors.Join(err, file.Sync())
}

func (m *marks) hash(data []byte) uint64 {
	sum := sha256.Sum256(slices.Concat(m.salt, data))
	return binary.BigEndian.Uint64(sum[:])
}

func (m *marks) encode(mark int64) []byte {
	slot := binary.BigEndian.AppendUint64(nil, uint64(mark))
	return binary.BigEndian.AppendUint64(slot, m.hash(slot))
}

// advance fails if an earlier process may have accepted the timestamp. It may wait for the disk.
// started replaces a missing mark, and if strict also an earlier one.
func (m *marks) advance(client string, created, started time.Time, strict bool) error {
	i := m.hash([]byte(client)) % slotCount
	slot := &m.slots[i]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	floor := slot.atStart
	if floor == 0 || strict {
		floor = max(floor, started.UnixMicro())
	}
	if created.UnixMicro() <= floor {
		return fmt.Errorf("possible replay from before the restart: the client's clock must be past %s", time.UnixMicro(floor).UTC().Format(time.RFC3339Nano))
	}
	if created.UnixMicro() <= slot.durable {
		return nil
	}
	mark := created.Add(markLead).UnixMicro()
	_, err := m.file.WriteAt(m.encode(mark), int64(1+i)*slotBytes)
	if err = errors.Join(err, m.file.Sync()); err == nil {
		slot.durable = mark
	}
	return err
}
