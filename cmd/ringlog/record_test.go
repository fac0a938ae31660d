package main

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A script pastes bytes into JSON, or has Python escape them. The record that would be stored has other bytes, and nobody would be told.
func TestBytesInJSONAreNotExchangedInSilence(t *testing.T) {
	for line, want := range map[string]string{
		`{"value":"caf\u00e9"}`:          "café",
		`{"value":"\ud83d\ude00"}`:       "😀",
		`{"value":"\\ud83d"}`:            `\ud83d`,
		"{\"value\":\"\uFFFD \\ufffd\"}": "\uFFFD \uFFFD",
		"{\"value\":\"caf\xe9\"}":        "",
		`{"value":"caf\udce9"}`:          "",
		`{"value":"\ud83d"}`:             "",
		`{"value":"\ud83d\u0041"}`:       "",
		`{"value":"\ude00\ud83d"}`:       "",
		`{"key":"\ud83dx","value":"a"}`:  "",
	} {
		record, err := fromJSON([]byte(line), false)
		switch {
		case want == "" && (err == nil || !strings.Contains(err.Error(), "value_base64")):
			t.Errorf("%q is taken as %+v, %v", line, record, err)
		case want != "" && (err != nil || string(record.Value) != want):
			t.Errorf("%q is taken as %+v, %v; want %q", line, record, err, want)
		}
	}
}

// FuzzRecordAsJSON: what consume --json prints, produce --input json reads back
// as the same record, whatever its bytes; and no line makes it panic.
func FuzzRecordAsJSON(f *testing.F) {
	f.Add([]byte("key"), []byte("value"), "name", []byte("header"), int64(1_700_000_000_123), uint8(0))
	f.Add([]byte{0xFF, 0x00}, []byte{}, "", []byte("\xED\xA0\x80"), int64(0), uint8(1))
	f.Add([]byte(`{"value":1}`), []byte(`{"key":"a","key_base64":"AA=="}`), "\u2028", []byte("<&>"), int64(-1), uint8(6))
	f.Fuzz(func(t *testing.T, key, value []byte, name string, header []byte, millis int64, nulls uint8) {
		_, _ = fromJSON(key, false)
		_, _ = fromJSON(value, true)

		// Header names are text in the protocol, and years beyond 9999 have no form in
		// RFC 3339.
		name = string([]rune(name))
		if millis < 0 || millis > math.MaxInt32*int64(1000) {
			millis = 0
		}
		sent := &kgo.Record{Key: key, Value: value, Headers: []kgo.RecordHeader{{Key: name, Value: header}}, Timestamp: time.UnixMilli(millis).UTC(), Topic: "t", Partition: 3, Offset: 7}
		for i, field := range []*[]byte{&sent.Key, &sent.Value, &sent.Headers[0].Value} {
			if nulls>>i&1 == 1 {
				*field = nil
			}
		}
		line, ok := new(jsonPrinter).appendLine(nil, sent)
		if !ok {
			t.Fatalf("%+v is left to the library", sent)
		}
		got, err := fromJSON(line, true)
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		want := &kgo.Record{Key: sent.Key, Value: sent.Value, Headers: sent.Headers, Timestamp: sent.Timestamp, Partition: 3}
		for _, field := range []struct {
			name      string
			got, want any
		}{
			{"key", got.Key, want.Key},
			{"value", got.Value, want.Value},
			{"headers", got.Headers, want.Headers},
			{"timestamp", got.Timestamp.UnixMilli(), want.Timestamp.UnixMilli()},
			{"partition", got.Partition, want.Partition},
		} {
			if difference := cmp.Diff(field.want, field.got); difference != "" {
				t.Errorf("%s (-sent +read): %s\n%s", field.name, difference, line)
			}
		}
	})
}
