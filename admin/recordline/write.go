package recordline

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"
)

// pieceBytes of a text are encoded at a time.
const pieceBytes = 8 << 10

// Write encodes the line in pieces, because its JSON can have six times the size of the record. w keeps any error.
func (l Line) Write(w *bufio.Writer) {
	small := l
	small.Key, small.KeyBase64, small.Headers, small.Value, small.ValueBase64 = nil, nil, nil, nil, nil
	start, _ := json.Marshal(struct { // SetTimestamp admits no time that would fail
		Line
		Value *string `json:"value,omitempty"`
	}{Line: small})
	if w.Write(start[:len(start)-1]); len(start) > len("{}") {
		w.WriteByte(',')
	}
	writeMember(w, `"key`, l.Key, l.KeyBase64)
	w.WriteString(`,"headers":[`)
	for i, h := range l.Headers {
		if i > 0 {
			w.WriteByte(',')
		}
		writeMember(w, `{"name`, &h.Name, h.NameBase64)
		writeMember(w, `,"value`, h.Value, h.ValueBase64)
		w.WriteByte('}')
	}
	writeMember(w, `],"value`, l.Value, l.ValueBase64)
	w.WriteString("}\n")
}

// writeMember completes the name with which opening ends, and writes its value.
func writeMember(w *bufio.Writer, opening string, text *string, raw []byte) {
	switch w.WriteString(opening); {
	case raw != nil:
		w.WriteString(`_base64":"`)
		encoder := base64.NewEncoder(base64.StdEncoding, w)
		encoder.Write(raw)
		encoder.Close()
	case text == nil:
		w.WriteString(`":null`)
		return
	default:
		w.WriteString(`":"`)
		writeEscaped(w, *text)
	}
	w.WriteByte('"')
}

func writeEscaped(w *bufio.Writer, text string) {
	var piece bytes.Buffer
	encoder := json.NewEncoder(&piece)
	encoder.SetEscapeHTML(false)
	for text != "" {
		n := min(len(text), pieceBytes)
		for n < len(text) && !utf8.RuneStart(text[n]) {
			n++
		}
		piece.Reset()
		_ = encoder.Encode(text[:n]) // a string cannot fail
		w.Write(piece.Bytes()[1 : piece.Len()-len("\"\n")])
		text = text[n:]
	}
}
