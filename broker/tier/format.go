package tier

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path"
	"sort"
	"strings"

	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/meta"
)

// The stored format is described in docs/internals/format/remote.md. The structs below are stored field by field.
const (
	frameMagic    = "RLrm"
	formatVersion = 1
	frameBytes    = 12 // magic, version and checksum
	countBytes    = 4
	// retentionVersion adds a list to claims and delays.
	retentionVersion = 2
	// blockBytes is the unit of downloads, checksums and caching. Only a single batch makes a larger block.
	blockBytes = 1 << 20
)

var (
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	segmentBytes = int64(binary.Size(segment{}))
)

// segment is a catalogue entry. Its object holds Bytes of batches, then the index, then the replica state.
type segment struct {
	Version, Nonce                uint64
	Base, Next, Bytes             int64
	MaxTimestamp                  int64
	CreatedMillis, AppendedMillis int64
	IndexBytes, StateBytes        uint32
}

// catalogue lists the segments of a remote log in offset order.
type catalogue []segment

func catalogueBytes(segments int64) int64 { return frameBytes + countBytes + segments*segmentBytes }

// from returns the segments that end above offset.
func (c catalogue) from(offset int64) catalogue {
	return c[sort.Search(len(c), func(i int) bool { return c[i].Next > offset }):]
}

func (c catalogue) bytes() (total int64) {
	for i := range c {
		total += c[i].Bytes
	}
	return total
}

// block is a run of whole batches in a segment's object.
type block struct {
	Position, Base, Next, MaxTimestamp int64
	Bytes, Checksum                    uint32
}

type index struct {
	blocks  []block
	aborted []engine.AbortedTxn
}

// from returns the blocks that end above offset.
func (x index) from(offset int64) []block {
	return x.blocks[sort.Search(len(x.blocks), func(i int) bool { return x.blocks[i].Next > offset }):]
}

func (t *Tier) topicPrefix(topic meta.TopicID) string {
	return fmt.Sprintf("%s/%x/", t.options.ClusterID, topic[:])
}

func (t *Tier) prefix(log meta.RemoteLog) string {
	return fmt.Sprintf("%s%d/", t.topicPrefix(log.Topic), log.Partition)
}

func (t *Tier) catalogueKey(log meta.RemoteLog) string {
	return fmt.Sprintf("%s%012d-%016x.catalogue", t.prefix(log), log.Version, log.Nonce)
}

func (t *Tier) segmentKey(log meta.RemoteLog, s segment) string {
	return fmt.Sprintf("%s%012d-%016x-%020d.segment", t.prefix(log), s.Version, s.Nonce, s.Base)
}

// versionOf returns the version of the remote log that an object was written for.
func versionOf(key string) (version uint64, ok bool) {
	key = strings.TrimSuffix(key, objstore.MarkerSuffix)
	_, err := fmt.Sscanf(path.Base(key), "%d-", &version)
	return version, err == nil && (path.Ext(key) == ".segment" || path.Ext(key) == ".catalogue")
}

// frameChecksum covers the key too, which detects an intact object under the wrong name.
func frameChecksum(key string, frame []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(key), castagnoli), castagnoli, frame)
}

func newFrame() []byte { return newFrameOf(formatVersion) }

func newFrameOf(version uint32) []byte {
	return binary.LittleEndian.AppendUint32([]byte(frameMagic), version)
}

func sealFrame(key string, frame []byte) []byte {
	return binary.LittleEndian.AppendUint32(frame, frameChecksum(key, frame))
}

func appendList[T any](frame []byte, list []T) []byte {
	frame, err := binary.Append(binary.LittleEndian.AppendUint32(frame, uint32(len(list))), binary.LittleEndian, list)
	if err != nil {
		panic("tier: " + err.Error())
	}
	return frame
}

// frameReader decodes the lists of a frame and keeps the first error.
type frameReader struct {
	key     string
	version uint32
	rest    []byte
	err     error
}

func openFrame(key string, frame []byte) *frameReader {
	r, end := &frameReader{key: key}, len(frame)-4
	switch {
	case len(frame) < frameBytes || string(frame[:4]) != frameMagic || binary.LittleEndian.Uint32(frame[end:]) != frameChecksum(key, frame[:end]):
		r.err = fmt.Errorf("%w: object %s: metadata checksum mismatch", engine.ErrCorrupt, key)
	case binary.LittleEndian.Uint32(frame[4:]) > retentionVersion:
		r.err = fmt.Errorf("%w: object %s", engine.ErrNewerFormat, key)
	default:
		r.version, r.rest = binary.LittleEndian.Uint32(frame[4:]), frame[8:end]
	}
	return r
}

func readList[T any](r *frameReader) []T {
	if r.err != nil {
		return nil
	}
	if len(r.rest) < countBytes || int64(binary.LittleEndian.Uint32(r.rest))*int64(binary.Size(new(T))) > int64(len(r.rest)-countBytes) {
		r.err = fmt.Errorf("%w: object %s: truncated list", engine.ErrCorrupt, r.key)
		return nil
	}
	list := make([]T, binary.LittleEndian.Uint32(r.rest))
	n, err := binary.Decode(r.rest[countBytes:], binary.LittleEndian, list)
	r.rest, r.err = r.rest[countBytes+n:], err
	return list
}
