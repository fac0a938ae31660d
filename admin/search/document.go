package search

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"

	"ringlog/internal/base/jsonbytes"
)

const (
	documentTokensMax = 128 << 10
	documentDepthMax  = 512
)

// document is JSON text with an index of its names and values. One pass validates and indexes it; only the values that
// are used get decoded.
type document struct {
	jsonbytes.Index
	scratch []byte
}

func validJSON(data []byte) bool { return utf8.Valid(data) && json.Valid(data) }

// parse returns errMalformed or errTooLarge. It does not check the encoding of strings.
func (d *document) parse(text []byte) error {
	d.TokensMax, d.DepthMax = documentTokensMax, documentDepthMax
	end := d.Scan(text)
	if d.TooLarge {
		return errTooLarge
	}
	if end < 0 || jsonbytes.SkipSpace(text, end) != len(text) {
		return errMalformed
	}
	return nil
}

func (d *document) raw(index int32) []byte { return d.Text[d.Tokens[index].Start:d.Tokens[index].End] }

// content returns a string without quotes and escapes. It is valid until the next call.
func (d *document) content(index int32) []byte {
	return d.unescape(d.Text[d.Tokens[index].Start+1 : d.Tokens[index].End-1])
}

// unescape resolves the escapes in a part of the text. The result is valid until the next call.
func (d *document) unescape(text []byte) []byte {
	if !d.Escapes || !hasEscape(text) {
		return text
	}
	for d.scratch = d.scratch[:0]; ; {
		at := bytes.IndexByte(text, '\\')
		if at < 0 {
			d.scratch = append(d.scratch, text...)
			return d.scratch
		}
		r, size := jsonbytes.DecodeEscape(text[at:])
		d.scratch, text = utf8.AppendRune(append(d.scratch, text[:at]...), r), text[at+size:]
	}
}

// member returns the last value of an object with a name, or zero, and the total size of the object's names.
func (d *document) member(object int32, name string) (found int32, searched int) {
	for i, end := object+1, d.Tokens[object].Next; i < end; i = d.Tokens[i+1].Next {
		quoted := d.raw(i)
		searched += len(quoted)
		if size := len(quoted) - 2; size < len(name) || size > jsonbytes.EscapeBytes*len(name) || size > 0 && quoted[1] != name[0] && quoted[1] != '\\' {
			continue
		}
		if string(d.content(i)) == name {
			found = i + 1
		}
	}
	return found, searched
}

// element returns the value at a position of an array, or zero.
func (d *document) element(array int32, position int) int32 {
	for i := array + 1; i < d.Tokens[array].Next; i = d.Tokens[i].Next {
		if position--; position < 0 {
			return i
		}
	}
	return 0
}
