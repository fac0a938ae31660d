package share

import (
	"encoding/binary"
	"hash/crc32"
	"strconv"
	"strings"
)

// Source is the record that a dead letter stands for.
type Source struct {
	Group, Topic string
	TopicID      string // empty in a letter that Kafka wrote
	Partition    int32
	Offset       int64
	// Checksum tells the record from another one at its offset, after the log has lost its end. 0 is unknown.
	Checksum uint32
	// Copied means that the letter has the record's key, value and headers.
	Copied bool
}

// SourceOf reads a dead letter's headers, of which the last of each name counts. It returns zero for any other record.
func SourceOf[H any](headers []H, split func(H) (name string, value []byte)) Source {
	values := LetterHeaders{}
	for _, h := range headers {
		if name, value := split(h); IsLetterHeader(name) {
			values.Add(name, value)
		}
	}
	return values.Source()
}

// LetterHeaders has the values of a dead letter's headers by name.
type LetterHeaders map[string]string

// Add takes the next header.
func (h LetterHeaders) Add(name string, value []byte) {
	if h[name] = string(value); name == HeaderTopic {
		delete(h, HeaderChecksum) // release 6d14751 copies that of an earlier letter and adds none
		delete(h, HeaderOrigin)   // or that of a job, which nobody has authorized
	}
}

// Source returns zero if the headers are not those of a dead letter.
func (h LetterHeaders) Source() Source {
	partition, partitionErr := strconv.ParseUint(h[HeaderPartition], 10, 31)
	offset, offsetErr := strconv.ParseUint(h[HeaderOffset], 10, 63)
	checksum, _ := strconv.ParseUint(h[HeaderChecksum], 16, 32)
	if partitionErr != nil || offsetErr != nil || h[HeaderGroup] == "" || h[HeaderTopic] == "" {
		return Source{}
	}
	return Source{h[HeaderGroup], h[HeaderTopic], h[HeaderTopicID], int32(partition), int64(offset), uint32(checksum), h[HeaderCopied] == "true"}
}

// SourceOfLetter is SourceOf for a whole letter. One without a checksum gets that of its copy, if it has a copy.
func SourceOfLetter[H any](key, value []byte, headers []H, split func(H) (name string, value []byte)) Source {
	source := SourceOf(headers, split)
	if source.Checksum == 0 && source.Copied {
		source.Checksum = CopyChecksum(key, value, headers, split)
	}
	return source
}

// CopyChecksum covers what a record and the copy in its dead letter have in common. It is never 0.
func CopyChecksum[H any](key, value []byte, headers []H, split func(H) (name string, value []byte)) uint32 {
	sum := crc32.NewIEEE()
	add := func(name, value []byte) {
		sum.Write(binary.BigEndian.AppendUint64(nil, uint64(len(name))<<32|uint64(len(value))))
		sum.Write(name)
		sum.Write(value)
	}
	add(key, value)
	for _, h := range headers {
		if name, value := split(h); !IsLetterHeader(name) {
			add([]byte(name), value)
		}
	}
	return max(sum.Sum32(), 1)
}

// IsLetterHeader reports whether a header belongs to a dead letter rather than to the record that it copies.
func IsLetterHeader(name string) bool {
	return strings.HasPrefix(name, "__dlq.errors.") || strings.HasPrefix(name, "ringlog.dlq.")
}
