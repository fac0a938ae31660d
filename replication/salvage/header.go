package salvage

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"ringlog/engine/segment"
	"ringlog/internal/base/datadir"
	"ringlog/meta"
)

const (
	headerName    = "salvage.meta"
	headerVersion = 1

	// The suffixes of an entry's directory. A directory with stagingSuffix is incomplete or being deleted.
	entrySuffix   = ".salvage"
	stagingSuffix = ".salvage-tmp"
	evictedSuffix = ".salvage-evicted-" // followed by the Cause
)

var headerKind = segment.Kind{'R', 'L', 's', 'v'}

// header is the content of salvage.meta. A Store never modifies one that it has listed.
type header struct {
	Eviction
	// Sequence orders the entries of a broker without a clock.
	Sequence int64 `json:"sequence"`
	// AgedFrom is the cluster's agreed time at which the entry was made or evicted, or 0 until there is one.
	AgedFrom int64 `json:"aged_from"`
	// Oversized says that the entry was larger than Limits.Bytes when it took over the files of a removed log.
	Oversized bool `json:"oversized,omitempty"`
	// LastCRC is the checksum of the last batch.
	LastCRC uint32 `json:"last_crc"`
	// Index has the first batch of each file, and one for about every indexBytes.
	Index []indexEntry `json:"index,omitempty"`
	// Uncommitted lists the aborted and open transactions, ordered by producer and offset.
	Uncommitted []transaction `json:"uncommitted,omitempty"`

	disk   int
	pinned bool // see Store.pin
}

type indexEntry struct {
	File int64 `json:"file"` // its base offset
	place
}

type transaction struct {
	Producer int64 `json:"producer"`
	Range
	Outcome Outcome `json:"outcome"`
}

func (h *header) evicted() bool { return h.Cause != "" }

// directoryName repeats what is needed to list the entry, authorize a read and drop it if the header is corrupt.
func (h *header) directoryName() string {
	name := fmt.Sprintf("%x-%d-%s", h.TopicID[:], h.Partition, h.ID)
	if h.evicted() {
		return name + evictedSuffix + string(h.Cause)
	}
	return name + entrySuffix
}

func parseDirectoryName(name string) (e Eviction, ok bool) {
	stem, live := strings.CutSuffix(name, entrySuffix)
	if !live {
		var cause string
		if stem, cause, _ = strings.Cut(name, evictedSuffix); cause == "" {
			return e, false
		}
		e.Cause = Cause(cause)
	}
	parts := strings.Split(stem, "-")
	if len(parts) != 3 {
		return e, false
	}
	topic, topicErr := hex.DecodeString(parts[0])
	partition, partitionErr := strconv.ParseInt(parts[1], 10, 32)
	if topicErr != nil || partitionErr != nil || len(topic) != len(e.TopicID) {
		return e, false
	}
	e.TopicID, e.Partition, e.ID = meta.TopicID(topic), int32(partition), parts[2]
	return e, true
}

// Owns reports whether a directory next to the logs belongs to this package.
func Owns(name string) bool {
	_, ok := parseDirectoryName(name)
	return ok || name == tailsName || strings.HasSuffix(name, stagingSuffix)
}

// write durably replaces the header in directory.
func (h header) write(directory string) error {
	h.Directory = ""
	body, err := json.Marshal(h)
	if err != nil {
		return err
	}
	path := filepath.Join(directory, headerName)
	file, err := os.Create(path + segment.NewSuffix)
	if err != nil {
		return err
	}
	_, err = file.Write(segment.AppendStored(nil, headerKind, headerVersion, body))
	if err = syncAndClose(file, err); err != nil {
		return err
	}
	return renameDurably(path+segment.NewSuffix, path)
}

func readHeader(directory string) (*header, error) {
	content, err := os.ReadFile(filepath.Join(directory, headerName))
	if err != nil {
		return nil, err
	}
	body, _, err := segment.ParseStored(content, headerKind, headerVersion)
	if err != nil {
		return nil, err
	}
	h := new(header)
	return h, json.Unmarshal(body, h)
}

// syncAndClose closes a file, after an fsync unless err is set. It returns the first error.
func syncAndClose(file *os.File, err error) error {
	if err == nil {
		err = file.Sync()
	}
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	return err
}

// renameDurably renames within one directory.
func renameDurably(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return datadir.Sync(filepath.Dir(to))
}
