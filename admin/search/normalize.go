package search

import (
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"ringlog/internal/base/jsonbytes"
)

// form is a way to normalize text. A search applies the same form to the record and to the term. No rule depends on
// whether a character is inside a JSON string, so a term can begin and end anywhere.
//
// Every form reduces a run of white space to one space, and replaces what VisibleRune replaces.
type form uint8

const (
	// folded ignores case.
	folded form = 1 << iota
	// spaced puts a space on both sides of JSON's punctuation, which makes all layouts equal.
	spaced
	// unescaped resolves JSON's escapes.
	unescaped
	formCount
)

// The classes of bytes. Any higher value in a class table is the byte to write.
const (
	classRune = iota
	classSpace
	classPunctuation
)

type normalTables struct {
	classes [formCount][256]byte
	// runes holds normalRune of the basic plane, without and with folding.
	runes [2][1 << 16]uint16
}

var loadTables = sync.OnceValue(func() *normalTables {
	t := new(normalTables)
	for f := range formCount {
		for c := range byte(0x7f) {
			switch {
			case jsonbytes.IsSpace(c):
				t.classes[f][c] = classSpace
			case f&spaced != 0 && strings.IndexByte("{}[]:,", c) >= 0:
				t.classes[f][c] = classPunctuation
			case c > ' ' && (c != '\\' || f&unescaped == 0):
				t.classes[f][c] = byte(f.normalRune(rune(c)))
			}
		}
	}
	for f := range t.runes {
		for r := range t.runes[f] {
			t.runes[f][r] = uint16(form(f).normalRune(rune(r)))
		}
	}
	return t
})

func (f form) normalRune(r rune) rune {
	if f&folded != 0 {
		r = unicode.ToLower(unicode.ToUpper(r))
	}
	return VisibleRune(r)
}

func (f form) normalize(text []byte) []byte {
	out, _ := f.extend(nil, text, len(text))
	return out
}

// extend appends the characters that begin in text[:size], and returns how many bytes they took.
func (f form) extend(out, text []byte, size int) (_ []byte, at int) {
	tables := loadTables()
	classes, runes := &tables.classes[f], &tables.runes[f&folded]
	n, head := len(out), text[:size]
	out = slices.Grow(out, 3*size+utf8.UTFMax)
	out = out[:cap(out)]
	for at < len(head) {
		c := head[at]
		class := classes[c]
		if at++; class > classPunctuation {
			out[n] = class
			n++
			continue
		}
		if class == classRune {
			var r rune
			var width int
			if c == '\\' {
				r, width = jsonbytes.DecodeEscape(text[at-1:])
			} else {
				r, width = utf8.DecodeRune(text[at-1:])
			}
			if at += width - 1; int(r) < len(runes) {
				r = rune(runes[r])
			} else {
				r = f.normalRune(r)
			}
			if r == 'ß' && f&folded != 0 {
				n += copy(out[n:], "ss")
				continue
			}
			if c, class = byte(r), classes[byte(r)]; r >= utf8.RuneSelf || class != classSpace && class != classPunctuation {
				n += utf8.EncodeRune(out[n:], r)
				continue
			}
		}
		if n == 0 || out[n-1] != ' ' {
			out[n] = ' '
			n++
		}
		if class == classPunctuation {
			out[n], out[n+1] = c, ' '
			n += 2
		}
	}
	return out[:n], at
}
