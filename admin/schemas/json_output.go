package schemas

import (
	"bytes"
	"encoding/json"
	"strings"
)

// jsonWriter builds compact JSON.
type jsonWriter struct{ out bytes.Buffer }

func (w *jsonWriter) text(text string) {
	if !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
		w.out.WriteByte('"')
		w.out.WriteString(text)
		w.out.WriteByte('"')
		return
	}
	encoder := json.NewEncoder(&w.out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a string always encodes
	w.out.Truncate(w.out.Len() - 1)
}

// element starts an element of the open array.
func (w *jsonWriter) element() {
	if last := w.out.Bytes()[w.out.Len()-1]; last != '[' && last != '{' {
		w.out.WriteByte(',')
	}
}

// member starts a member of the open object.
func (w *jsonWriter) member(name string) {
	w.element()
	w.text(name)
	w.out.WriteByte(':')
}
