package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/textfile"
)

// produceBufferBytes bounds the records that wait to be sent, and again those in flight.
const produceBufferBytes = 32 << 20

// produceBufferRecords bounds small records, each of which takes about 200 bytes besides its data.
const produceBufferRecords = 100_000

// recordReader turns standard input into records. It checks what the broker would reject,
// because the broker cannot name the line, and later lines would be stored by then.
type recordReader struct {
	produceFlags
	topic     string
	compacted bool
	recycler  recycler
}

// readTopicLimits adopts the topic's limits. If they cannot be read, the broker enforces them.
func (r *recordReader) readTopicLimits(ctx context.Context, admin *kadm.Client) {
	described, err := admin.DescribeTopicConfigs(ctx, r.topic)
	if err != nil || len(described) != 1 {
		return
	}
	for _, config := range described[0].Configs {
		switch config.Key {
		case "cleanup.policy":
			r.compacted = strings.Contains(config.MaybeValue(), "compact")
		case "max.message.bytes": // applies after compression
			if limit, err := strconv.ParseInt(config.MaybeValue(), 10, 64); err == nil && r.codec == "none" {
				r.batchBytes = int32(min(int64(r.batchBytes), limit+batchPrefixBytes))
			}
		}
	}
}

// records yields the records of input and stops at the first invalid one.
func (r *recordReader) records(input io.Reader) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		if r.input == "whole" {
			yield(r.readWhole(input))
			return
		}
		scanner := bufio.NewScanner(textfile.NewReader(input))
		bytesMax := int(r.batchBytes) + len(r.keyDelimiter)
		if r.input == "json" {
			bytesMax = bytesMax*len(`\u0000`) + 4096
		}
		if r.input == "json" || r.schemas.encodesValues() && r.keyDelimiter == "" {
			scanner.Split(scanObjects)
		}
		scanner.Buffer(make([]byte, 64<<10), bytesMax)
		line := 1
		for ; scanner.Scan(); line += 1 + bytes.Count(scanner.Bytes(), []byte("\n")) {
			if r.isBlank(scanner.Bytes()) {
				continue
			}
			record, err := r.parse(scanner.Bytes())
			if !yield(record, atLine(line, err)) || err != nil {
				return
			}
		}
		if err := scanner.Err(); errors.Is(err, bufio.ErrTooLong) {
			yield(nil, atLine(line, r.tooLarge()))
		} else if err != nil {
			yield(nil, fmt.Errorf("reading standard input: %w", err))
		}
	}
}

// isBlank reports whether a line is only spacing. Among plain values, every line is a record.
func (r *recordReader) isBlank(line []byte) bool {
	switch {
	case len(bytes.TrimSpace(line)) > 0:
		return false
	case r.input == "json" || !bytes.Contains(line, []byte(r.keyDelimiter)):
		return true
	case r.emptyAsNull && string(line) == r.keyDelimiter: // a null value
		return false
	}
	return r.schemas.encodesValues() || r.schemas.encodesKeys() && r.keyDelimiter != ""
}

// scanObjects is bufio.ScanLines, but keeps together an object as rpk and jq indent it.
func scanObjects(data []byte, atEOF bool) (int, []byte, error) {
	advance, line, err := bufio.ScanLines(data, atEOF)
	if string(line) != "{" {
		return advance, line, err
	}
	if last := bytes.Index(data, []byte("\n}")) + 1; last > 0 {
		if advance, line, _ = bufio.ScanLines(data[last:], atEOF); advance > 0 {
			return last + advance, data[:last+len(line)], nil
		}
	} else if atEOF {
		return len(data), data, nil
	}
	return 0, nil, nil
}

// atLine prefixes a non-nil error with a line number, keeping its exit code and hint.
func atLine(line int, err error) error {
	if err == nil {
		return nil
	}
	located := fmt.Errorf("line %d: %w", line, err)
	if f, is := errors.AsType[*failure](err); is {
		return &failure{f.code, located, f.hint}
	}
	return located
}

func (r *recordReader) readWhole(input io.Reader) (*kgo.Record, error) {
	value, err := io.ReadAll(io.LimitReader(input, int64(r.batchBytes)))
	if err != nil {
		return nil, fmt.Errorf("reading standard input: %w", err)
	}
	if len(value) == int(r.batchBytes) { // it may be cut, and a schema could make it fit
		return nil, r.tooLarge()
	}
	return r.finish(&kgo.Record{Partition: -1, Value: value})
}

func (r *recordReader) parse(text []byte) (*kgo.Record, error) {
	if r.input == "json" {
		record, err := fromJSON(text, r.keepPartitions)
		if err != nil {
			return nil, err
		}
		return r.finish(record)
	}
	record := r.recycler.take(text)
	if r.keyDelimiter != "" {
		var found bool
		if record.Key, record.Value, found = bytes.Cut(record.Value, []byte(r.keyDelimiter)); !found {
			return nil, fmt.Errorf("there is no key delimiter %q", r.keyDelimiter)
		}
	}
	record, err := r.finish(record)
	switch {
	case err == nil || !r.schemas.encodesValues():
	case bytes.Contains(text, []byte("}\r")):
		err = fmt.Errorf("%w (%w)", err, errBareCR)
	case string(bytes.TrimSpace(text)) == "[":
		err = fmt.Errorf("%w (%w)", err, errArrayInput)
	}
	return record, err
}

// finish applies the flags to a record and checks it against the limits.
func (r *recordReader) finish(record *kgo.Record) (*kgo.Record, error) {
	record.Headers = append(record.Headers, headersFrom(r.headers)...)
	if r.partition >= 0 {
		record.Partition = r.partition
	}
	if record.Key == nil {
		record.Key = r.key
	}
	if r.emptyAsNull {
		record.Key, record.Value = nullWhenEmpty(record.Key), nullWhenEmpty(record.Value)
	}
	if err := r.schemas.encode(record); err != nil {
		return nil, err
	}
	if batchBytesOf(record) > int(r.batchBytes) {
		return nil, r.tooLarge()
	}
	if r.compacted && record.Key == nil {
		return nil, &failure{exitRefused, fmt.Errorf("the record has no key, which compacted topic %q requires", r.topic),
			`set keys with --key, --key-delimiter, or "key" in --input json`}
	}
	if err := r.placement.place(record, r.batchBytes); err != nil {
		return nil, err
	}
	return record, nil
}

func (r *recordReader) tooLarge() error {
	return &failure{exitRefused, fmt.Errorf("the record does not fit into a batch of %d bytes (MESSAGE_TOO_LARGE)", r.batchBytes),
		"it and the records after it were not sent\nthe limits are --batch-bytes and the topic's max.message.bytes"}
}

// batchPrefixBytes is the length field before a batch. The client counts it; the broker does not.
const batchPrefixBytes = 4

// batchBytesOf returns the size of an uncompressed batch that holds only record.
func batchBytesOf(record *kgo.Record) int {
	const batchHeader, attributesAndDeltas = 61, 3
	prefixed := func(size int) int { return kbin.VarintLen(int32(size)) + size }
	size := attributesAndDeltas + prefixed(len(record.Key)) + prefixed(len(record.Value)) + kbin.VarintLen(int32(len(record.Headers)))
	for _, header := range record.Headers {
		size += prefixed(len(header.Key)) + prefixed(len(header.Value))
	}
	return batchPrefixBytes + batchHeader + prefixed(size)
}

// unescape interprets escapes such as \t and \x1f in a delimiter. Other backslashes are literal.
func unescape(text string) string {
	if unquoted, err := strconv.Unquote(`"` + text + `"`); err == nil {
		return unquoted
	}
	return text
}

// pump passes the records of input to send until either fails, or input or ctx ends. It reads on a goroutine of its
// own, so that a silent terminal or pipe does not delay an interrupt. send is not running when pump returns.
func (r *recordReader) pump(ctx context.Context, input io.Reader, send func(*kgo.Record) error) error {
	var sending sync.Mutex
	ended := make(chan error, 1)
	go func() {
		for record, err := range r.records(input) {
			sending.Lock()
			if err = cmp.Or(ctx.Err(), err); err == nil {
				err = send(record)
			}
			sending.Unlock()
			if err != nil {
				ended <- err
				return
			}
		}
		ended <- nil
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		sending.Lock()
		defer sending.Unlock()
		return ctx.Err()
	}
}

func nullWhenEmpty(data []byte) []byte {
	if len(data) == 0 {
		return nil
	}
	return data
}
