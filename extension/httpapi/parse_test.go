package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"ringlog/extension"
	"ringlog/record"
	"ringlog/record/recordjson"
)

func show(records []extension.Record) string {
	var parts []string
	field := func(b []byte) string {
		if b == nil {
			return "nil"
		}
		return "<" + string(b) + ">"
	}
	for _, r := range records {
		text := field(r.Key) + field(r.Value)
		for _, h := range r.Headers {
			text += " " + field(h.Key) + "=" + field(h.Value)
		}
		if !r.Timestamp.IsZero() {
			text += fmt.Sprint(" @", r.Timestamp.UnixMilli())
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

func TestAcceptedRecords(t *testing.T) {
	for text, want := range map[string]string{
		`{"key":"k","value":"v"}`:                                   "<k><v>",
		`{ "value" : "" , "key" : null }`:                           "nil<>",
		`{"key":"","value":null,"offset":7,"headers":null}`:         "<>nil",
		`{"key":42,"value":{"a": [1.50, "}\""]}}`:                   `<42><{"a": [1.50, "}\""]}>`,
		`{"value":"\"\\\/\n\u00e9\ud83d\ude00 é\u0000"}`:            "nil<\"\\/\né😀 é\x00>",
		`{"key_base64":"","value_base64":"/+8="}`:                   "<><\xff\xef>",
		`{"key_base64":null,"value_base64":"_-8"}`:                  "nil<\xff\xef>",
		`{"value":true,"headers":{"a":"1","b":null}}`:               "nil<true> <a>=<1> <b>=nil",
		`{"value":0,"headers":[{"key":"a","value_base64":"eA=="}]}`: "nil<0> <a>=<x>",
		`{"Payload":"v","ts":5.0,"headers":["a",null]}`:             "nil<v> <a>=nil @5",
		`{"value":"v","timestamp":"1970-01-01 00:00:03"}`:           "nil<v> @3000",
		`{"value":1,"headers":[{"name":"?","name_base64":"/w=="}]}`: "nil<1> <\xff>=nil",
		`{"value":1,"timestamp":1700000000,"offset":3}`:             "nil<1> @1700000000",
		`{"offset":3,"value":1,"timestamp":1700000000000000001}`:    "nil<1> @1700000000000000001",
		`{"value":1,"ts":1700000000,"timestamp":7}`:                 "nil<1> @7",
		`{"key_base64":[],"value_base64":[255, 97]}`:                "<><\xffa>",
		`{"value":1,"headers":[{"name":"a","name_base64":""}]}`:     "nil<1> <a>=nil",
		`{"value":1,"headers":[{"name":"a","key":"a"}]}`:            "nil<1> <a>=nil",
		`{"value":1,"headers":[{"name":"","key":"a"}]}`:             "nil<1> <a>=nil",
		`{"value":"v","timestamp":0}`:                               "nil<v> @0",
		`{"value":"v","timestamp":"1970-01-01T01:00:01.5+01:00"}`:   "nil<v> @1500",
		`{"value":"v","timestamp":"1970-01-01 01:00:02+0100"}`:      "nil<v> @2000",
	} {
		for body, ndjson := range map[string]bool{
			`{"records":[` + text + "," + text + "]}": false, "\xef\xbb\xbf [" + text + ",\r\n" + text + "]\r\n": false,
			text + "\n" + text: true, "[" + text + "," + text + "]": true, "\xef\xbb\xbf" + text + "\r\n\r\n" + text + "\r\n": true,
		} {
			if records, err := parseRecords([]byte(body), ndjson, destination{}); err != nil || show(records) != want+", "+want {
				t.Errorf("%s: got %s, %v; want %s twice", body, show(records), err, want)
			}
		}
	}
}

func TestRejectedRecordIsNamed(t *testing.T) {
	for text, want := range map[string]string{
		`{"key":"k"}`:                         `"value" is missing`,
		`{"valu":"v"}`:                        `unknown field "valu"`,
		`{"value":"v","value_base64":""}`:     "both",
		`{"value":"v","partition":1}`:         "/partitions/N/records",
		`{"value":"v",}`:                      "expected a string",
		`{"value":}`:                          "expected a value",
		`{"value":NaN}`:                       "malformed value",
		`{"value":1x}`:                        "malformed value",
		`{"value":[1,]}`:                      "malformed value",
		`{"value":"a` + "\t" + `"}`:           "unescaped",
		`{"value":"C:\data"}`:                 "invalid escape",
		`{"value":"\u+123"}`:                  "invalid escape",
		`{"value":"\ud83d"}`:                  "unpaired surrogate",
		`{"value":"caf` + "\xe9" + `"}`:       "not valid UTF-8",
		`{"value":["caf` + "\xe9" + `"]}`:     "not valid UTF-8",
		`{"value_base64":"a!"}`:               "not a base64 string",
		`{"value_base64":1234}`:               "not a base64 string",
		`{"value":1,"headers":[{"value":1}]}`: "no key",
		`{"value":1,"headers":"a=b"}`:         "array or an object",
		`{"value":1,"timestamp":1.5}`:         "timestamp",
		`{"value":1,"timestamp":"20240131"}`:  "timestamp",
		`{"value":1,"timestamp":-2}`:          "timestamp",
		`{"value":1,"timestamp":1700000000}`:  "13 digits",
		`{"value":1,"ts":1700000000000000}`:   "13 digits",
		`{"value_base64":[256]}`:              "not a base64 string",
		`{"value":1,"headers":["a"]}`:         "alternate",
		`{"value":1,"Value":2}`:               "given twice",
		`"text"`:                              "expected '{'",

		`{"value":` + strings.Repeat("[", 1<<20): "nested more than 64",
	} {
		for body, ndjson := range map[string]bool{`{"records":[{"value":1},` + "\n" + text + "]}": false, `{"value":1}` + "\n" + text: true} {
			records, err := parseRecords([]byte(body), ndjson, destination{})
			failure, _ := errors.AsType[*extension.Error](err)
			if failure == nil || records != nil || failure.Record != 1 || !strings.HasPrefix(failure.Message, "record 1, line 2: ") || !strings.Contains(failure.Message, want) {
				t.Errorf("%.100s: got %v, want %s in record 1", body, err, want)
			}
		}
	}
}

func TestRejectedBodies(t *testing.T) {
	for body, want := range map[string]string{
		"":                                   "invalid: line 1: expected '{', but the JSON ends",
		`{"records":[]}`:                     "invalid: the body has no records",
		`{"value":"v"}`:                      `invalid: line 1: unexpected field "value"`,
		`{"records":[],"records":[]}`:        `invalid: line 1: unexpected field "records"`,
		`{"records":[{"value":1}]} {}`:       "invalid: line 1: expected the end of the body",
		`{"records":[{"value":1}]}` + "\x00": "invalid: line 1: expected the end of the body",
		`{"records":[{"value":"v`:            "invalid: record 0, line 1: a string does not end",
		"\xff\xfe[\x00":                      "invalid: the body is UTF-16",

		"[" + strings.Repeat(`{"value":1},`, recordsMax+1):                  "too_large: record 10000",
		`[{"value":1,"headers":{` + strings.Repeat(`"a":"",`, headersMax+1): "too_large: record 0",
	} {
		if _, err := parseRecords([]byte(body), false, destination{}); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.100s: got %v, want %s", body, err, want)
		}
	}
}

// FuzzScanner compares the scanner with encoding/json.
func FuzzScanner(f *testing.F) {
	for _, seed := range []string{`"0123456789\n\u20ac\ud83d\ude00"`, `{"a":["\\",{}]}`, `-1e5`, "\"01234567\x1f\"", `[{"value":"v","headers":{"a":1}}]`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = parseRecords(bytes.Clone(data), true, destination{})
		if _, err := parseRecords(bytes.Clone(data), false, destination{}); err == nil && !json.Valid(bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))) {
			t.Fatal("accepted an invalid body")
		}
		s := recordjson.NewScanner(bytes.Clone(data), recordjson.Limits{Depth: depthMax})
		got, err := s.Content()
		var want string
		switch accepted := err == nil && s.AtEnd(); {
		case accepted && !json.Valid(data):
			t.Fatal("accepted invalid JSON")
		case accepted && json.Unmarshal(data, &want) == nil && want != string(got):
			t.Fatalf("got %q, want %q", got, want)
		case !accepted && json.Valid(data) && utf8.Valid(data) && !strings.Contains(fmt.Sprint(err), "surrogate") && !strings.Contains(fmt.Sprint(err), "nested"):
			t.Fatalf("rejected valid JSON: %v", err)
		}
	})
}

func TestEveryByteSurvivesEncodingAndParsing(t *testing.T) {
	for b := range 256 {
		for at := range 10 { // every place in a word of the escaper, and behind it
			content := bytes.Repeat([]byte{'x'}, 10)
			content[at] = byte(b)
			want := extension.Record{Value: content, Headers: []record.Header{{Key: content}, {Key: []byte{}, Value: content}}, Timestamp: time.UnixMilli(5)}
			for _, binary := range []bool{false, true} {
				line := encoded(&want, binary)
				if !json.Valid(line) || !utf8.Valid(line) || bytes.ContainsAny(line, "\r\n") {
					t.Fatalf("%q is not one line of JSON", line)
				}
				if got, err := parseRecords(line, true, destination{}); err != nil || !reflect.DeepEqual(got, []extension.Record{want}) {
					t.Fatalf("byte %d at %d: got %s, %v", b, at, show(got), err)
				}
			}
		}
	}
}

func encoded(r *extension.Record, binary bool) (line []byte) {
	e := encoder{binary: binary, write: func(chunk []byte) error { line = append(line, chunk...); return nil }}
	e.members("{", r, "}")
	return append(line, e.out...)
}

func TestLongFieldsSurviveEncodingInPieces(t *testing.T) {
	want := extension.Record{Value: bytes.Repeat([]byte("\u2028\x00\u2029"), chunkBytes), Timestamp: time.UnixMilli(5)}
	for _, binary := range []bool{false, true} {
		line := encoded(&want, binary)
		if bytes.ContainsAny(line, "\u2028\u2029") {
			t.Error("a line separator is not escaped")
		}
		if got, err := parseRecords(line, true, destination{}); err != nil || !reflect.DeepEqual(got, []extension.Record{want}) {
			t.Errorf("binary %v: the record changed (%v)", binary, err)
		}
	}
}

// FuzzBase64 compares the decoding in place with the encodings of the library.
func FuzzBase64(f *testing.F) {
	for size := range 70 {
		f.Add(bytes.Repeat([]byte("\xfb\xff\x00Ringlog"), 7)[:size])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.RawStdEncoding, base64.URLEncoding, base64.RawURLEncoding} {
			body := `{"value_base64":"` + encoding.EncodeToString(data) + `"}`
			if got, err := parseRecords([]byte(body), true, destination{}); err != nil || got[0].Value == nil || !bytes.Equal(got[0].Value, data) {
				t.Errorf("%s: got %q, %v", body, show(got), err)
			}
		}
	})
}

func TestNestingLimitIsExact(t *testing.T) {
	for _, innermost := range []string{"", "1"} {
		for depth, accepted := range map[int]bool{depthMax - 1: true, depthMax: true, depthMax + 1: false} {
			value := strings.Repeat("[", depth) + innermost + strings.Repeat("]", depth)
			got, err := parseRecords([]byte(`{"value":`+value+"}"), true, destination{})
			if accepted != (err == nil) || accepted && string(got[0].Value) != value {
				t.Errorf("%d levels around %q: got %s, %v", depth, innermost, show(got), err)
			}
		}
	}
}

func TestPlainStartEndsAnywhereInAPiece(t *testing.T) {
	for _, other := range []string{"", `"`, "é", "\u2028", "\xff"} {
		for _, edge := range []int{pieceBytes, 2 * pieceBytes} {
			for plain := edge - 3; plain <= edge+1; plain++ {
				want := extension.Record{Value: []byte(strings.Repeat("x", plain) + strings.Repeat(other, 3)), Timestamp: time.UnixMilli(5)}
				line := encoded(&want, false)
				if bytes.ContainsRune(line, '\u2028') {
					t.Errorf("a line separator after %d bytes is not escaped", plain)
				}
				if got, err := parseRecords(line, true, destination{}); err != nil || !reflect.DeepEqual(got, []extension.Record{want}) {
					t.Errorf("%q after %d bytes: the record changed (%v)", other, plain, err)
				}
			}
		}
	}
}
