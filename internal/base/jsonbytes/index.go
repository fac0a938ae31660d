package jsonbytes

import "math/bits"

// Index validates a JSON value and lists its names and values in one pass. It does not check the encoding of strings.
type Index struct {
	// TokensMax bounds Tokens. With zero, Scan only validates.
	TokensMax int
	// DepthMax is how many arrays and objects may enclose a value.
	DepthMax int

	Text []byte
	// Tokens are in the order of the text. The children of an object alternate between name and value.
	Tokens []Token
	// TooLarge says that Scan failed at a limit.
	TooLarge bool
	// Escapes says that a string has an escape.
	Escapes bool
}

// Token is Text[Start:End]. The token after its descendants has the index Next.
type Token struct{ Start, End, Next int32 }

// Scan returns the end of the value with which text begins, or -1.
func (x *Index) Scan(text []byte) (end int) {
	x.Text, x.Tokens, x.TooLarge, x.Escapes = text, x.Tokens[:0], false, false
	return x.value(SkipSpace(text, 0), 0)
}

// IsSpace reports whether c is white space in JSON.
func IsSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r') }

// SkipSpace returns the first offset from at that has no white space.
func SkipSpace(text []byte, at int) int {
	for at < len(text) && IsSpace(text[at]) {
		at++
	}
	return at
}

// ByteAt returns zero outside of text.
func ByteAt(text []byte, at int) byte {
	if uint(at) < uint(len(text)) {
		return text[at]
	}
	return 0
}

// value indexes the value that starts at an offset. Like the functions that it calls, it returns the end, or -1.
func (x *Index) value(at, depth int) (end int) {
	index := len(x.Tokens)
	if index >= x.TokensMax && x.TokensMax > 0 || depth > x.DepthMax {
		x.TooLarge = true
		return -1
	}
	if x.TokensMax > 0 {
		x.Tokens = append(x.Tokens, Token{})
	}
	switch ByteAt(x.Text, at) {
	case '"':
		end = x.stringEnd(at + 1)
	case '{':
		end = x.children(at+1, depth+1, '}')
	case '[':
		end = x.children(at+1, depth+1, ']')
	case 't':
		end = wordEnd(x.Text, at, "true")
	case 'f':
		end = wordEnd(x.Text, at, "false")
	case 'n':
		end = wordEnd(x.Text, at, "null")
	default:
		end = NumberEnd(x.Text, at)
	}
	if x.TokensMax > 0 {
		x.Tokens[index] = Token{int32(at), int32(end), int32(len(x.Tokens))}
	}
	return end
}

func (x *Index) children(at, depth int, closing byte) int {
	text := x.Text
	if at = SkipSpace(text, at); ByteAt(text, at) == closing {
		return at + 1
	}
	for {
		if closing == '}' {
			end := x.stringEnd(at + 1)
			if end < 0 || text[at] != '"' {
				return -1
			}
			if x.TokensMax > 0 {
				x.Tokens = append(x.Tokens, Token{int32(at), int32(end), int32(len(x.Tokens) + 1)})
			}
			if at = SkipSpace(text, end); ByteAt(text, at) != ':' {
				return -1
			}
			at = SkipSpace(text, at+1)
		}
		if at = x.value(at, depth); at < 0 {
			return -1
		}
		switch at = SkipSpace(text, at); ByteAt(text, at) {
		case closing:
			return at + 1
		case ',':
			at = SkipSpace(text, at+1)
		default:
			return -1
		}
	}
}

func (x *Index) stringEnd(at int) int {
	for text := x.Text; at < len(text); {
		if at+8 <= len(text) { // skips to the first quote, backslash or control character of eight bytes
			found := special(word(text[at:]))
			if at += bits.TrailingZeros64(found) / 8; found == 0 {
				continue
			}
		}
		switch c := text[at]; {
		case c == '"':
			return at + 1
		case c == '\\':
			_, size := DecodeEscape(text[at:])
			if size == 1 {
				return -1
			}
			at, x.Escapes = at+size, true
		case c < ' ':
			return -1
		default:
			at++
		}
	}
	return -1
}

func wordEnd(text []byte, at int, word string) int {
	if end := at + len(word); end <= len(text) && string(text[at:end]) == word {
		return end
	}
	return -1
}

// NumberEnd returns the end of the number at an offset, or -1.
func NumberEnd(text []byte, at int) int {
	if ByteAt(text, at) == '-' {
		at++
	}
	if ByteAt(text, at) == '0' {
		at++
	} else {
		at = DigitsEnd(text, at)
	}
	if ByteAt(text, at) == '.' {
		at = DigitsEnd(text, at+1)
	}
	if ByteAt(text, at)|0x20 == 'e' {
		if sign := ByteAt(text, at+1); sign == '+' || sign == '-' {
			at++
		}
		at = DigitsEnd(text, at+1)
	}
	return at
}

// DigitsEnd returns the end of the digits at an offset, or -1 if there are none.
func DigitsEnd(text []byte, start int) int {
	at := start
	for at < len(text) && text[at]-'0' <= 9 {
		at++
	}
	if at == start {
		return -1
	}
	return at
}
