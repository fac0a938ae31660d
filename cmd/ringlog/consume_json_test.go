package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// FuzzJSONPrinter compares a series of lines with those of encoding/json, so that a stale cached field shows.
func FuzzJSONPrinter(f *testing.F) {
	for _, text := range []string{"", "plain", "\"\\/<&>\b\f\n\r\t\x00\x1f\x7f", "é\u0085\u2028\u2029\ufffd😀", "\xff", "\xed\xa0\x80"} {
		for _, millis := range []int64{-1, 0, 1_700_000_000_120, math.MaxInt64, -1e14} {
			f.Add("orders", "name", []byte(text), millis)
			f.Add(text, text, []byte(text), millis)
			f.Add("orders", text, []byte("value"), millis)
		}
	}
	f.Fuzz(func(t *testing.T, topic, name string, data []byte, millis int64) {
		var got, want bytes.Buffer
		output, library := bufio.NewWriter(&got), json.NewEncoder(&want)
		library.SetEscapeHTML(false)
		printer := newJSONPrinter(output)
		at, other := time.UnixMilli(millis), time.UnixMilli(5).In(time.FixedZone("", 3600))
		for _, r := range []kgo.Record{
			{Topic: topic, Timestamp: other},
			{Topic: topic, Timestamp: at, Key: data, Offset: millis},
			{Topic: topic, Timestamp: other, Value: data, Partition: 1},
			{Topic: "other", Timestamp: at, Key: []byte{}, Value: []byte{}, Partition: 1, Attrs: kgo.NewRecordAttrs(kgo.RecordAttrsOpts{TimestampType: 1})},
			{Topic: topic, Timestamp: at, Key: data, Value: data, Headers: []kgo.RecordHeader{{Key: name, Value: data}, {}}},
		} {
			if err, wantErr := printer.print(&r), library.Encode(toJSON(&r)); (err == nil) != (wantErr == nil) {
				t.Fatalf("%+v: got error %v, want %v", r, err, wantErr)
			}
		}
		if err := output.Flush(); err != nil || got.String() != want.String() {
			t.Errorf("got (error %v)\n%swant\n%s", err, &got, &want)
		}
	})
}
