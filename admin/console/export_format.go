package console

import (
	"bufio"
	"context"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"ringlog/admin/recordline"
	"ringlog/admin/search"
)

// exportFormat writes one whole record. Its writer keeps any error.
type exportFormat func(ctx context.Context, partition int32, r *scannedRecord)

// jsonLines has the stored bytes, so that producing the file gives the same records.
func jsonLines(w *bufio.Writer, topic string) exportFormat {
	return func(_ context.Context, partition int32, r *scannedRecord) {
		line := recordline.Line{Topic: topic, Partition: &partition, Offset: &r.Offset, AppendTime: r.Batch.LogAppendTime}
		line.SetTimestamp(r.Timestamp)
		line.Key, line.KeyBase64 = recordline.SplitText(r.Key.Data)
		line.Value, line.ValueBase64 = recordline.SplitText(r.Value.Data)
		for _, h := range r.Headers {
			line.Headers = append(line.Headers, recordline.NewHeader(h[0].Data, h[1].Data))
		}
		line.Write(w)
	}
}

// csvRows writes the heading at once. Its rows have decoded keys and values. Without the byte order mark, Excel reads
// the file in a legacy code page.
func csvRows(w *bufio.Writer, p *presenter) exportFormat {
	w.WriteString("\uFEFFpartition,offset,timestamp,key,value,headers,key_format,value_format")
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

// formulaSigns include the full-width forms, which some spreadsheets accept.
const formulaSigns = "-=+@－＝＋＠"

// negativeNumber allows the comma of an indented JSON array.
var negativeNumber = regexp.MustCompile(`^-\d+(\.\d+)?([eE][-+]?\d+)?,?($|[\r\n])`)

// writeCell writes a comma and a quoted cell, with an apostrophe before a formula. A spreadsheet that splits only at
// semicolons ignores these quotes, so a formula can also begin after a semicolon or a line break.
func writeCell(w *bufio.Writer, text []byte) {
	w.WriteString(`,"`)
	// atStart says that only characters that a spreadsheet may skip precede this one in its cell.
	for atStart, skipsQuote := true, false; len(text) > 0; {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == ';' || r == '\n' || r == '\r':
			atStart, skipsQuote = true, true
		case !atStart || r == '"' && skipsQuote:
		case unicode.In(r, unicode.Z, unicode.C):
			skipsQuote = false
		default:
			if atStart = false; strings.ContainsRune(formulaSigns, r) && !negativeNumber.Match(text) {
				w.WriteByte('\'')
			}
		}
		if w.WriteRune(r); r == '"' {
			w.WriteRune(r)
		}
		text = text[size:]
	}
	w.WriteByte('"')
}
