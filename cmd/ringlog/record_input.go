package main

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/record/recordjson"
)

var (
	errArrayInput = errors.New("expected one object per line, got an array; convert it with jq -c '.[]'")
	errBareCR     = errors.New("lines must end in LF or CRLF, not CR alone")
)

// fromJSON parses one object into a record. Its topic and offset are ignored, and its partition is
// used only on request, because the destination may have other partitions.
func fromJSON(text []byte, keepPartition bool) (*kgo.Record, error) {
	scanner := recordjson.NewScanner(bytes.Clone(text), recordjson.Limits{})
	if scanner.Peek() == '[' {
		return nil, errArrayInput
	}
	line, err := scanner.Record()
	switch {
	case err != nil:
		return nil, err
	case scanner.AtEnd():
	case bytes.Contains(text, []byte("}\r{")):
		return nil, errBareCR
	default:
		return nil, scanner.Expected("the end of the line")
	}
	record := &kgo.Record{Partition: -1, Timestamp: line.Timestamp}
	for _, h := range line.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: string(h.Key), Value: bytes.Clone(h.Value)})
	}
	if line.HeaderObject {
		slices.SortStableFunc(record.Headers, func(a, b kgo.RecordHeader) int { return strings.Compare(a.Key, b.Key) })
	}
	// A buffered record must not keep its line, which can be far larger.
	record.Key, record.Value = bytes.Clone(line.Key), bytes.Clone(line.Value)
	if !keepPartition {
		return record, nil
	}
	if line.Partition == nil {
		return nil, errors.New(`--keep-partitions needs a "partition" in every line`)
	}
	var ok bool
	if record.Partition, ok = line.PartitionNumber(); !ok {
		return nil, fmt.Errorf(`--keep-partitions needs a "partition" in every line, and %q is not a partition number`, line.Partition)
	}
	return record, nil
}
