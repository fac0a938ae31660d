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
)

// marks prevent replays after a restart. A client's mark is a durable upper bound of its accepted timestamps.
// It follows that client's clock, so a wrong clock does not delay the others.
type marks struct {
	file  *os.File
	salt  []byte // keeps users from choosing a name that shares another's slot
	slots [slotCount]struct {
		mu               sync.Mutex
		atStart, durable int64 // Unix microseconds
	}
}

// loadMarks uses now for a slot that is unused or damaged. It fills a new file, so that later writes need no space.
func loadMarks(file *os.File, now time.Time) (*marks, error) {
	data := make([]byte, markFileBytes)
	n, err := file.ReadAt(data, 0)
	if errors.Is(err, io.EOF) {
		rand.Read(data[n:])
		_, err = file.WriteAt(data[n:], int64(n))
	}
	if err = errors.Join(err, file.Sync()); err != nil {
		return nil, err
	}
	m := &marks{file: file, salt: bytes.Clone(data[:slotBytes])}
	for i := range m.slots {
		stored := data[(1+i)*slotBytes:][:slotBytes]
		m.slots[i].atStart = now.UnixMicro()
		if mark := int64(binary.BigEndian.Uint64(stored)); bytes.Equal(stored, m.encode(mark)) {
			m.slots[i].atStart = mark
		}
	}
	return m, nil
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
func (m *marks) advance(client string, created time.Time) error {
	i := m.hash([]byte(client)) % slotCount
	slot := &m.slots[i]
	slot.mu.Lock()
	defer slot.mu.Unlock()
	if created.UnixMicro() <= slot.atStart {
		return fmt.Errorf("possible replay from before the restart: the client's clock must be past %s", time.UnixMicro(slot.atStart).UTC().Format(time.RFC3339Nano))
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
