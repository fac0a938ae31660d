// Package deadletter builds and reads the records of dead-letter topics. It streams every record, so its memory does
// not depend on what a batch decompresses to.
//
// This package is implementation, and can change in any release.
package deadletter

import (
	"cmp"
	"fmt"
	"slices"

	"ringlog/group/share"
	"ringlog/record"
)

// A copy that exceeds the topic's limit or 1 MiB uncompressed gets the codec of its source, or the topic's
// compression.type. It may then be a quarter above the limit, if its source batch was within it. While release 6d14751
// leads a dead-letter partition, a letter above its limits waits, and so do the later ones of its source partition.

// letterHeaders are the headers that a letter replaces in its copy.
var letterHeaders = []string{share.HeaderTopic, share.HeaderPartition, share.HeaderOffset, share.HeaderGroup, share.HeaderCount,
	share.HeaderMessage, share.HeaderCause, share.HeaderTopicID, share.HeaderPath, share.HeaderChecksum, share.HeaderCopied, share.HeaderOmitted,
	share.HeaderOrigin}

// headerFilter follows the pieces of a record. It is the name of the current header if that is one of letterHeaders.
type headerFilter string

// keeps reports whether a copy has the next piece.
func (f *headerFilter) keeps(p record.FieldPiece) bool {
	if p.Field == record.FieldHeaderKey && p.At == 0 {
		*f = ""
		if i := slices.IndexFunc(letterHeaders, func(name string) bool { return name == string(p.Bytes) }); i >= 0 {
			*f = headerFilter(letterHeaders[i])
		}
	}
	return *f == ""
}

// Record summarizes a stored record, which may be a source, a letter or both.
type Record struct {
	Offset, Millis int64

	checksums checksums
	letter    share.LetterHeaders
	// copyHeaders and copyBytes measure the fields that a copy keeps.
	copyHeaders, copyBytes int
	scanner                *Scanner
}

// Source returns the record that r is a letter of, or zero.
func (r *Record) Source() share.Source {
	source := r.letter.Source()
	if source.Checksum == 0 && source.Copied {
		source.Checksum = max(r.checksums.copied, 1)
	}
	return source
}

// Death returns what a letter says about the death of its source.
func (r *Record) Death() share.Letter { return share.LetterOf(r.letter) }

// Checksum returns wanted if a letter of r can have that checksum, and else that of the whole record. It is 0 only for nil.
func (r *Record) Checksum(wanted uint32) uint32 {
	switch {
	case r == nil:
		return 0
	case wanted == max(r.checksums.copied, 1), wanted == max(r.checksums.timestamp, 1):
		return wanted
	}
	return max(r.checksums.whole, 1)
}

// Scanner reads records of one batch in ascending order.
type Scanner struct {
	batch record.Batch
	// A copy needs its size first, so copier follows reader. It is opened for the first copy.
	reader, copier record.FieldReader
	copying        bool
}

// Scan returns a Scanner, which must be closed.
func Scan(batch record.Batch) *Scanner {
	s := &Scanner{batch: batch}
	s.reader.Reset(batch)
	return s
}

// Next returns the next record from an offset on, or nil at the end and with an error.
func (s *Scanner) Next(from int64) (*Record, error) {
	if !advance(&s.reader, from) {
		return nil, s.reader.Err()
	}
	r := &Record{Offset: s.reader.Offset, Millis: s.reader.Timestamp, letter: share.LetterHeaders{}, scanner: s}
	r.checksums.begin(r.Millis)
	var filter headerFilter
	err := s.reader.Visit(func(p record.FieldPiece) {
		if r.checksums.add(p); filter.keeps(p) {
			if r.copyBytes += p.EncodedBytes(); p.Field == record.FieldHeaderKey && p.At == 0 {
				r.copyHeaders++
			}
		} else if p.Field == record.FieldHeaderValue && p.At == 0 { // no valid value is longer than a piece
			r.letter.Add(string(filter), p.Bytes)
		}
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Close releases the decompressors. The records can no longer be copied.
func (s *Scanner) Close() {
	s.reader.Close()
	s.copier.Close()
}

func advance(reader *record.FieldReader, from int64) bool {
	for reader.Next() {
		if reader.Offset >= from {
			return true
		}
	}
	return false
}

// copyTo writes the key, value and headers, except letterHeaders. It works once for each record.
func (r *Record) copyTo(w *record.FieldWriter) error {
	s := r.scanner
	if !s.copying {
		s.copier.Reset(s.batch)
	}
	if s.copying = true; !advance(&s.copier, r.Offset) || s.copier.Offset != r.Offset {
		return cmp.Or(s.copier.Err(), fmt.Errorf("deadletter: offset %d cannot be read again", r.Offset))
	}
	var filter headerFilter
	return s.copier.Visit(func(p record.FieldPiece) {
		if filter.keeps(p) {
			w.Add(p)
		}
	})
}
