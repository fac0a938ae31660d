package main

// consume --json prints what encoding/json makes of toJSON, byte for byte, but appends it directly: reflection and the
// copies into strings would take most of the command's CPU time. A fuzz test compares the two.

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/jsonbytes"
	"ringlog/record/recordjson"
)

// lineEscaper escapes as encoding/json does.
var lineEscaper = jsonbytes.NewEscaper("\b\f\n\r\t", "\u2028\u2029")

type jsonPrinter struct {
	output *bufio.Writer
	// library prints the records that appendLine does not take.
	library *json.Encoder
	line    []byte

	// The texts of the fields that neighboring records tend to share.
	topic         string
	partition     int32
	start         []byte // up to the offset
	timestamp     time.Time
	timestampText []byte
}

func newJSONPrinter(output *bufio.Writer) *jsonPrinter {
	p := &jsonPrinter{output: output, library: json.NewEncoder(output)}
	p.library.SetEscapeHTML(false)
	return p
}

func (p *jsonPrinter) print(r *kgo.Record) error {
	line, ok := p.appendLine(p.line[:0], r)
	if !ok {
		return p.library.Encode(toJSON(r))
	}
	p.line = line
	_, err := p.output.Write(line)
	return err
}

// appendLine returns false if a name is not UTF-8, or if RFC 3339 cannot express the timestamp.
func (p *jsonPrinter) appendLine(line []byte, r *kgo.Record) (_ []byte, ok bool) {
	if !p.setSource(r.Topic, r.Partition) || !p.setTimestamp(r.Timestamp) {
		return nil, false
	}
	line = strconv.AppendInt(append(line, p.start...), r.Offset, 10)
	line = append(line, p.timestampText...)
	if r.Attrs.TimestampType() == 1 {
		line = append(line, `,"append_time":true`...)
	}
	if r.Key != nil {
		line = appendMember(line, `,"key`, r.Key, jsonbytes.ValidUTF8(r.Key))
	}
	opening := `,"headers":[{"name`
	for _, h := range r.Headers {
		name := []byte(h.Key)
		if !jsonbytes.ValidUTF8(name) {
			return nil, false
		}
		line = appendValue(appendMember(line, opening, name, true), h.Value)
		opening = `},{"name`
	}
	if len(r.Headers) > 0 {
		line = append(line, "}]"...)
	}
	return append(appendValue(line, r.Value), "}\n"...), true
}

func (p *jsonPrinter) setSource(topic string, partition int32) (ok bool) {
	if p.start != nil && topic == p.topic && partition == p.partition {
		return true
	}
	if topic == "" || !jsonbytes.ValidUTF8([]byte(topic)) {
		return false
	}
	p.topic, p.partition = topic, partition
	p.start = append(appendMember(p.start[:0], `{"topic`, []byte(topic), true), `,"partition":`...)
	p.start = append(strconv.AppendInt(p.start, int64(partition), 10), `,"offset":`...)
	return true
}

func (p *jsonPrinter) setTimestamp(timestamp time.Time) (ok bool) {
	if p.timestampText != nil && timestamp.Equal(p.timestamp) {
		return true
	}
	text, err := timestamp.UTC().AppendText(append(p.timestampText[:0], `,"timestamp":"`...))
	if err != nil {
		p.timestampText = nil
		return false
	}
	p.timestamp, p.timestampText = timestamp, append(text, '"')
	return true
}

// appendValue appends "value", which is null for binary data too.
func appendValue(line, value []byte) []byte {
	isText := jsonbytes.ValidUTF8(value)
	if value == nil || !isText {
		line = append(line, `,"value":null`...)
	}
	if value == nil {
		return line
	}
	return appendMember(line, `,"value`, value, isText)
}

// appendMember completes the name with which opening ends, and appends its value.
func appendMember(line []byte, opening string, content []byte, isText bool) []byte {
	line = append(line, opening...)
	if isText {
		line = lineEscaper.Append(append(line, `":"`...), content)
	} else {
		line = base64.StdEncoding.AppendEncode(append(line, recordjson.Base64Suffix+`":"`...), content)
	}
	return append(line, '"')
}
