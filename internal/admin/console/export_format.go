package console

import (
	"bufio"
	"context"
	"encoding/hex"
	"fmt"
	"regexp"
	"time"
	"unicode/utf8"

	"ringlog/internal/admin/search"
	"ringlog/internal/base/recordjson"
	"ringlog/record"
)

// exportFormat writes one whole record. Its writer keeps any error.
type exportFormat func(ctx context.Context, partition int32, r *scannedRecord)

// jsonLines has the stored bytes, so that producing the file gives the same records.
func jsonLines(w *bufio.Writer, topic string) exportFormat {
	return func(_ context.Context, partition int32, r *scannedRecord) {
		line := recordjson.Record{Key: r.Key.Data, Value: r.Value.Data, Timestamp: time.UnixMilli(r.Timestamp)}
		for _, h := range r.Headers {
			line.Headers = append(line.Headers, record.Header{Key: h[0].Data, Value: h[1].Data})
		}
		line.WriteLine(w, topic, partition, r.Offset)
	}
}

// csvRows writes the heading at once. Its rows have decoded keys and values.
func csvRows(w *bufio.Writer, p *presenter) exportFormat {
	w.WriteString("partition,offset,timestamp,key,value,headers,key_format,value_format")
	for _, column := range p.terms.Columns {
		writeCell(w, []byte(column))
	}
	w.WriteString("\r\n")
	return func(ctx context.Context, partition int32, r *scannedRecord) {
		source := r.headerSource()
		key := decode(ctx, &p.decoder, source.SchemaHeader(search.KeyPart), r.Key, p.terms.KeyFormat)
		value := decode(ctx, &p.decoder, source.SchemaHeader(search.ValuePart), r.Value, p.terms.ValueFormat)
		fmt.Fprintf(w, "%d,%d,%s", partition, r.Offset, time.UnixMilli(r.Timestamp).UTC().Format("2006-01-02T15:04:05.000Z"))
		var headers []byte
		for _, h := range r.Headers {
			headers = fmt.Appendf(headers, "%s=%s\n", new(decodeHeader(h[0])).wholeText(), new(decodeHeader(h[1])).wholeText())
		}
		writeCell(w, key.wholeText())
		writeCell(w, value.wholeText())
		writeCell(w, headers[:max(len(headers)-1, 0)])
		fmt.Fprintf(w, ",%s,%s", key.Format, value.Format)
		for field := range p.fields(value) {
			writeCell(w, []byte(field))
		}
		w.WriteString("\r\n")
	}
}

// wholeText changes the format to hex if the data is not UTF-8.
func (d *decodedExcerpt) wholeText() []byte {
	if d.Format != search.Hex && utf8.Valid(d.Data) {
		return d.Data
	}
	d.Format = search.Hex
	return hex.AppendEncode(nil, d.Data)
}

var (
	// Spreadsheets may skip blanks and control characters, and accept full-width signs.
	formulaStart   = regexp.MustCompile(`^([\t\r]|[\pZ\pC]*[-=+@－＝＋＠])`)
	negativeNumber = regexp.MustCompile(`^-\d+(\.\d+)?([eE][-+]?\d+)?$`)
)

// writeCell writes a comma and a cell, with an apostrophe before a formula. Unlike encoding/csv it always quotes,
// because some spreadsheets also split at semicolons and tabs.
func writeCell(w *bufio.Writer, text []byte) {
	w.WriteString(`,"`)
	if formulaStart.Match(text) && !negativeNumber.Match(text) {
		w.WriteByte('\'')
	}
	for _, c := range text {
		if w.WriteByte(c); c == '"' {
			w.WriteByte(c)
		}
	}
	w.WriteByte('"')
}
