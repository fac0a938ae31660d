package recordjson

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"time"
	"unicode/utf8"
)

// WriteLine writes the record and its place as one line that Scanner.Record reads. Unlike encoding/json it needs no
// memory beyond w, which also keeps any error.
func (r *Record) WriteLine(w *bufio.Writer, topic string, partition int32, offset int64) {
	writeMember(w, "{", "topic", []byte(topic))
	fmt.Fprintf(w, `,"partition":%d,"offset":%d,"timestamp":"%s"`, partition, offset, r.Timestamp.UTC().Format(time.RFC3339Nano))
	writeMember(w, ",", "key", r.Key)
	w.WriteString(`,"headers":[`)
	for i, h := range r.Headers {
		if i > 0 {
			w.WriteByte(',')
		}
		writeMember(w, "{", "name", h.Key)
		writeMember(w, ",", "value", h.Value)
		w.WriteByte('}')
	}
	writeMember(w, "],", "value", r.Value)
	w.WriteString("}\n")
}

func writeMember(w *bufio.Writer, prefix, name string, data []byte) {
	w.WriteString(prefix + `"` + name)
	switch {
	case data == nil:
		w.WriteString(`":null`)
		return
	case utf8.Valid(data):
		w.WriteString(`":"`)
		for _, c := range data {
			switch {
			case c < ' ':
				fmt.Fprintf(w, `\u%04x`, c)
			case c == '"' || c == '\\':
				w.WriteByte('\\')
				fallthrough
			default:
				w.WriteByte(c)
			}
		}
	default:
		w.WriteString(Base64Suffix + `":"`)
		encoder := base64.NewEncoder(base64.StdEncoding, w)
		encoder.Write(data)
		encoder.Close()
	}
	w.WriteByte('"')
}
