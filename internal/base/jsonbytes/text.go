// Package jsonbytes has the inner loops of reading and writing JSON, for the paths that handle every record. They work
// on a word at a time and allocate nothing. Its tests compare each with the standard library.
package jsonbytes

import (
	"encoding/binary"
	"math/bits"
	"unicode/utf8"
)

const (
	// eachByte repeats a byte across a word when multiplied by it.
	eachByte = 0x0101010101010101
	highBits = 0x80 * eachByte
	// blockBytes is how much text the loops skip with one branch.
	blockBytes = 32
)

func word(text []byte) uint64 { return binary.LittleEndian.Uint64(text) }

// special sets the high bit of the first byte that is a quote, a backslash or a control character, and of no byte
// before it. Flipping bit 1 moves the quote to 0x20, so that one subtraction finds it and the control characters.
func special(w uint64) uint64 {
	return (((w ^ 2*eachByte) - 0x21*eachByte) | ((w ^ '\\'*eachByte) - eachByte)) &^ w & highBits
}

// plainPrefix returns how many bytes at the start of text need no escape in a JSON string.
func plainPrefix(text []byte) int {
	rest := text
	for len(rest) >= blockBytes && special(word(rest))|special(word(rest[8:]))|special(word(rest[16:]))|special(word(rest[24:])) == 0 {
		rest = rest[blockBytes:]
	}
	for ; len(rest) >= 8; rest = rest[8:] {
		if found := special(word(rest)); found != 0 {
			return len(text) - len(rest) + bits.TrailingZeros64(found)/8
		}
	}
	for len(rest) > 0 && rest[0] >= ' ' && rest[0] != '"' && rest[0] != '\\' {
		rest = rest[1:]
	}
	return len(text) - len(rest)
}

// notPlainASCII is special for text that must also be ASCII. The caller masks the result with highBits.
func notPlainASCII(w uint64) uint64 {
	return ((w ^ 2*eachByte) - 0x21*eachByte) | ((w ^ '\\'*eachByte) - eachByte) | w
}

// PlainASCII returns how many bytes at the start of text are ASCII and need no escape in a JSON string. For most
// strings this one pass replaces both the validation and the search for escapes.
func PlainASCII(text []byte) int {
	at := 0
	for ; at+blockBytes <= len(text); at += blockBytes {
		block := (*[blockBytes]byte)(text[at : at+blockBytes])
		if (notPlainASCII(word(block[:]))|notPlainASCII(word(block[8:]))|notPlainASCII(word(block[16:]))|notPlainASCII(word(block[24:])))&highBits != 0 {
			break
		}
	}
	for ; at+8 <= len(text); at += 8 {
		if found := notPlainASCII(word(text[at:])) & highBits; found != 0 {
			return at + bits.TrailingZeros64(found)/8
		}
	}
	for at < len(text) && text[at] >= ' ' && text[at] < utf8.RuneSelf && text[at] != '"' && text[at] != '\\' {
		at++
	}
	return at
}

// The states of the UTF-8 automaton. Each is the position of its own successor in an entry of transitions, so a step
// is one load and one shift.
const (
	rejected = iota * stateBits
	betweenRunes
	needsOne
	needsTwo
	needsThree
	afterE0
	afterED
	afterF0
	afterF4

	stateBits = 6
	stateMask = 1<<stateBits - 1
)

// transitions has the syntax of RFC 3629, section 4.
var transitions = func() (table [256]uint64) {
	for _, rule := range []struct{ from, first, last, to uint64 }{
		{betweenRunes, 0x00, 0x7F, betweenRunes},
		{betweenRunes, 0xC2, 0xDF, needsOne},
		{betweenRunes, 0xE0, 0xE0, afterE0},
		{betweenRunes, 0xE1, 0xEC, needsTwo},
		{betweenRunes, 0xED, 0xED, afterED},
		{betweenRunes, 0xEE, 0xEF, needsTwo},
		{betweenRunes, 0xF0, 0xF0, afterF0},
		{betweenRunes, 0xF1, 0xF3, needsThree},
		{betweenRunes, 0xF4, 0xF4, afterF4},
		{needsOne, 0x80, 0xBF, betweenRunes},
		{needsTwo, 0x80, 0xBF, needsOne},
		{needsThree, 0x80, 0xBF, needsTwo},
		{afterE0, 0xA0, 0xBF, needsOne},
		{afterED, 0x80, 0x9F, needsOne},
		{afterF0, 0x90, 0xBF, needsTwo},
		{afterF4, 0x80, 0x8F, needsTwo},
	} {
		for c := rule.first; c <= rule.last; c++ {
			table[c] |= rule.to << rule.from
		}
	}
	return table
}()

// ValidUTF8 is utf8.Valid without a branch for each character, which the processor mispredicts in text that is not ASCII.
func ValidUTF8(text []byte) bool {
	if len(text) < blockBytes {
		return utf8.Valid(text)
	}
	state := uint64(betweenRunes)
	for ; len(text) >= blockBytes; text = text[blockBytes:] {
		if (word(text)|word(text[8:])|word(text[16:])|word(text[24:]))&highBits == 0 && state&stateMask == betweenRunes {
			continue
		}
		for block := text[:blockBytes]; len(block) >= 4; block = block[4:] {
			state = step(step(step(step(state, block[0]), block[1]), block[2]), block[3])
		}
		if state&stateMask == rejected {
			return false
		}
	}
	for _, c := range text {
		state = step(state, c)
	}
	return state&stateMask == betweenRunes
}

// step returns the next state in the low bits.
func step(state uint64, c byte) uint64 { return transitions[c] >> (state & stateMask) }
