package search

import (
	"bytes"
	"slices"
	"strings"

	"ringlog/internal/base/jsonbytes"
)

const (
	rangesMax         = 256 // for each spelling of a term
	highlightBytesMax = 256 << 10
)

// Part is a part of a record.
type Part int

// The parts that can be highlighted.
const (
	KeyPart Part = iota
	ValuePart
	HeaderNamePart
	HeaderValuePart
)

// Range is text[Start:End], in bytes. It never splits a character.
type Range struct{ Start, End int }

// Ranges returns where the query's text and its filter for a part occur in text as it is shown, in order and without
// overlap. The format is Decoded.Format; Hex is either plain digits or the output of hex.Dump.
func (m *Matcher) Ranges(part Part, shown string, format Format) []Range {
	var all, merged []Range
	for _, t := range [...]*term{m.text, m.filters[part]} {
		if t == nil {
			continue
		}
		text := []byte(shown[:min(len(shown), highlightBytesMax)])
		switch format {
		case Hex:
			all = append(all, traceHex(string(text)).find(t.digits)...)
		case Text:
			all = append(all, traceForm(text, t.fold).find(t.plain)...)
			if !mayBeJSON(text, Auto) { // JSON that was cut short is shown as text
				break
			}
			fallthrough
		default:
			all = append(all, traceForm(text, t.fold|spaced|unescaped).find(t.spaced, t.unescaped)...)
			if t.maySplitEscape(text) {
				all = append(all, traceForm(text, t.fold|spaced).find(t.spaced)...)
			}
		}
	}
	slices.SortFunc(all, func(a, b Range) int { return a.Start - b.Start })
	for _, r := range all {
		if last := len(merged) - 1; last >= 0 && r.Start <= merged[last].End {
			merged[last].End = max(merged[last].End, r.End)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

// traced is normalized text with the start and end of the character that each byte came from.
type traced struct {
	text    []byte
	origins [][2]int32
}

func traceForm(text []byte, f form) (t traced) {
	for at, used := 0, 0; at < len(text); at += used {
		for t.text, used = f.extend(t.text, text[at:], 1); len(t.origins) < len(t.text); {
			t.origins = append(t.origins, [2]int32{int32(at), int32(at + used)})
		}
	}
	return t
}

// traceHex leaves out the offsets and characters of a dump.
func traceHex(text string) (t traced) {
	at := 0
	for line := range strings.Lines(text) {
		digits, _, _ := strings.Cut(line, "|")
		for i := strings.IndexByte(digits, ' ') + 1; i < len(digits); i++ {
			if !jsonbytes.IsSpace(digits[i]) {
				t.text, t.origins = append(t.text, digits[i]), append(t.origins, [2]int32{int32(at + i), int32(at + i + 1)})
			}
		}
		at += len(line)
	}
	return t
}

func (t traced) find(spellings ...[]byte) (found []Range) {
	for _, wanted := range spellings {
		visible := bytes.Trim(wanted, " ")
		for at, count := 0, 0; len(visible) > 0 && count < rangesMax; count++ {
			i := bytes.Index(t.text[at:], wanted)
			if i < 0 {
				break
			}
			start := at + i + bytes.Index(wanted, visible)
			at = start + len(visible)
			found = append(found, Range{int(t.origins[start][0]), int(t.origins[at-1][1])})
		}
	}
	return found
}
