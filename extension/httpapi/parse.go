package httpapi

import (
	"errors"
	"fmt"

	"ringlog/extension"
	"ringlog/internal/base/goheap"
	"ringlog/record/recordjson"
)

// Bounds of one request, since a decoded record or header takes far more memory than its shortest JSON.
const (
	recordsMax = 10_000
	headersMax = 50_000
	depthMax   = 64
)

var errTooMany = fmt.Errorf("a request takes at most %d records and %d headers", recordsMax, headersMax)

var recordSlices = goheap.SlicePool[extension.Record]{Clear: true}

// parser reads the records of a produce request.
type parser struct {
	*recordjson.Scanner
	to       destination
	records  []extension.Record
	inRecord bool
}

// parseRecords reads {"records":[...]} or a bare array, or with ndjson a sequence of records. The records point into body.
// The caller may give their slice to recordSlices.
func parseRecords(body []byte, ndjson bool, to destination) ([]extension.Record, error) {
	body, err := withoutBOM(body)
	if err != nil {
		return nil, err
	}
	p := &parser{Scanner: recordjson.NewScanner(body, recordjson.Limits{Depth: depthMax, Headers: headersMax}), to: to}
	if ndjson && p.Peek() != '[' {
		for err == nil && !p.AtEnd() {
			err = p.record()
		}
	} else if err = p.envelope(); err == nil && !p.AtEnd() {
		err = p.Expected("the end of the body")
	}
	if err == nil && len(p.records) == 0 {
		return nil, invalid("the body has no records")
	}
	if err == nil {
		return p.records, nil
	}
	failure := invalid("line %d: %v", p.Line(), err)
	if p.inRecord {
		failure.Record, failure.Message = len(p.records), fmt.Sprintf("record %d, %s", len(p.records), failure.Message)
	}
	if errors.Is(err, errTooMany) {
		failure.Code = extension.ErrTooLarge
	}
	return nil, failure
}

func (p *parser) envelope() error {
	if p.Peek() == '[' {
		return p.Array(p.record)
	}
	seen := false
	return p.Object(func(name []byte) error {
		if string(name) != "records" || seen {
			return fmt.Errorf(`unexpected field %.64q; send {"records":[{"value":...}]}, or one record per line as %s`, name, ndjsonType)
		}
		seen = true
		return p.Array(p.record)
	})
}

func (p *parser) record() error {
	if p.inRecord = true; len(p.records) == recordsMax {
		return errTooMany
	}
	r, err := p.Record()
	switch {
	case errors.Is(err, recordjson.ErrTooManyHeaders):
		return errTooMany
	case err != nil:
		return err
	case r.Offset == nil: // with an offset, it is an export and names its source
		if err := p.to.check(&r); err != nil {
			return err
		}
	}
	if !r.HasValue {
		return errors.New(`"value" is missing; a tombstone has "value":null`)
	}
	p.records = recordSlices.Append(p.records, extension.Record{Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: r.Timestamp})
	p.inRecord = false
	return nil
}

// destination is what the path of a produce request names.
type destination struct {
	topic     string
	partition int32
}

// check rejects a record that asks for another destination.
func (d destination) check(r *recordjson.Record) error {
	if r.Topic != nil && string(r.Topic) != d.topic {
		return fmt.Errorf("the record names topic %.249q, but the path names %.249q", r.Topic, d.topic)
	}
	if r.Partition == nil {
		return nil
	}
	if n, ok := r.PartitionNumber(); !ok || n != d.partition {
		return errors.New("a record cannot choose its partition; post to /v1/topics/TOPIC/partitions/N/records")
	}
	return nil
}
