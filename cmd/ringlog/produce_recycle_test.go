package main

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRecycledRecordsKeepNothingOfTheirLastUse(t *testing.T) {
	r := newRecycler()
	reusable := map[*kgo.Record]bool{}
	for i := range 3 * bundleRecords {
		record := &kgo.Record{Topic: "t", Partition: 3, Key: []byte("key"), Timestamp: time.UnixMilli(5), Headers: []kgo.RecordHeader{{Key: "h"}}}
		record.Value = [][]byte{nil, make([]byte, recycledBytesMax), []byte("earlier")}[i%3]
		reusable[record] = i%3 == 2
		r.put(record)
	}
	for i := range bundleRecords {
		text := []byte(strings.Repeat("x", i%20))
		record := r.take(text)
		if !reusable[record] {
			t.Fatalf("record %d is new, was taken twice, or had a null or large value", i)
		}
		reusable[record] = false
		if want := (&kgo.Record{Partition: -1, Value: text}); !reflect.DeepEqual(record, want) {
			t.Fatalf("got %+v, want %+v", record, want)
		}
	}
}
