package search

import (
	"bytes"
	"context"
	"encoding/hex"
	"strings"

	"ringlog/internal/base/jsonbytes"
)

// windowBytes is how much of a record is normalized at a time.
const windowBytes = 16 << 10

// term is text to find.
type term struct {
	raw []byte
	// fold is folded or zero.
	fold form
	// plain, spaced and unescaped are raw in the forms fold, fold|spaced and fold|spaced|unescaped.
	plain, spaced, unescaped []byte
	// digits is nil unless the term can be read as hex.
	digits []byte
	window []byte
}

// newTerm returns nil for empty text.
func newTerm(text []byte, fold form) *term {
	if len(text) == 0 {
		return nil
	}
	return &term{raw: text, fold: fold, plain: fold.normalize(text), spaced: (fold | spaced).normalize(text),
		unescaped: (fold | spaced | unescaped).normalize(text), digits: hexDigits(string(text))}
}

func hexDigits(text string) []byte {
	text = strings.TrimPrefix(strings.ToLower(strings.Join(strings.Fields(text), "")), "0x")
	if text == "" || strings.Trim(text, "0123456789abcdef") != "" {
		return nil
	}
	return []byte(text)
}

// in searches a result of convert.
func (t *term) in(ctx context.Context, d Decoded, chosen Format) bool {
	if t.digits != nil && (d.Format == Hex || d.Format == Auto && !IsText(d.Data)) && t.inHex(d.Data) {
		return true
	}
	if !d.IsJSON() || d.Format == Auto && !mayBeJSON(d.Data, chosen) {
		return t.scan(ctx, d.Data, t.fold, t.plain, t.plain)
	}
	return t.scan(ctx, d.Data, t.fold|spaced|unescaped, t.spaced, t.unescaped) ||
		t.maySplitEscape(d.Data) && t.scan(ctx, d.Data, t.fold|spaced, t.spaced, t.spaced)
}

// maySplitEscape reports whether a match could begin or end inside an escape. Only then is a second pass needed.
func (t *term) maySplitEscape(text []byte) bool {
	if hasEscape(t.raw) {
		return hasEscape(text)
	}
	first, second := t.spaced[0]|0x20, jsonbytes.ByteAt(t.spaced, 1)|0x20
	if strings.IndexByte("0123456789abcdefnrtu", first) < 0 {
		return false
	}
	for {
		at := bytes.IndexByte(text, '\\')
		if at < 0 {
			return false
		}
		text = text[at+1:]
		for i, c := range text[:min(len(text), len("u0000"))] {
			if next := jsonbytes.ByteAt(text, i+1); c|0x20 == first && (next|0x20 == second || second == ' ' || next|second >= 0x80) {
				return true
			}
		}
	}
}

// scan looks for either of two spellings. It gives up when ctx ends.
func (t *term) scan(ctx context.Context, text []byte, f form, one, other []byte) bool {
	for t.window = t.window[:0]; len(text) > 0; t.slide(max(len(one), len(other))) {
		var used int
		t.window, used = f.extend(t.window, text, min(len(text), windowBytes))
		if bytes.Contains(t.window, one) || !bytes.Equal(one, other) && bytes.Contains(t.window, other) {
			return true
		}
		if text = text[used:]; len(text) == 0 || ctx.Err() != nil {
			break
		}
	}
	return false
}

func (t *term) inHex(data []byte) bool {
	for t.window = t.window[:0]; len(data) > 0; t.slide(len(t.digits)) {
		size := min(len(data), windowBytes)
		if t.window, data = hex.AppendEncode(t.window, data[:size]), data[size:]; bytes.Contains(t.window, t.digits) {
			return true
		}
	}
	return false
}

// slide keeps the end of the window, for a match that continues in the next one.
func (t *term) slide(keep int) {
	t.window = append(t.window[:0], t.window[max(0, len(t.window)-keep):]...)
}
