package main

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/recordline"
)

type jsonRecord = recordline.Line

// toJSON returns a fetched record.
func toJSON(record *kgo.Record) jsonRecord {
	line := jsonRecord{
		Topic:      record.Topic,
		Partition:  &record.Partition,
		Offset:     &record.Offset,
		AppendTime: record.Attrs.TimestampType() == 1,
	}
	timestamp := record.Timestamp.UTC()
	line.Timestamp = &timestamp
	line.Key, line.KeyBase64 = recordline.SplitText(record.Key)
	line.Value, line.ValueBase64 = recordline.SplitText(record.Value)
	for _, header := range record.Headers {
		line.Headers = append(line.Headers, recordline.NewHeader([]byte(header.Key), header.Value))
	}
	return line
}
