package jaas

import (
	"slices"
	"strings"
)

// Kinds of tokens. Any other token is a single character, which is also its kind; a quoted string
// has the kind of its quote.
const (
	endOfText rune = -1 - iota
	word
	number
)

type token struct {
	kind rune
	text string // of a word or a quoted string
}

// tokenizer splits text as java.io.StreamTokenizer does with the options that Kafka gives it.
type tokenizer struct {
	text []rune
	at   int
	// inFile selects the syntax of a JAAS file: "*" is a letter, and single quotes are not accepted.
	inFile bool
}

// isText reports whether a token can be a name or a value.
func (t *tokenizer) isText(of token) bool {
	return of.kind == word || of.kind == '"' || of.kind == '\'' && !t.inFile
}

func (t *tokenizer) peek(ahead int) rune {
	if t.at+ahead >= len(t.text) {
		return endOfText
	}
	return t.text[t.at+ahead]
}

func (t *tokenizer) read() rune {
	c := t.peek(0)
	t.at = min(t.at+1, len(t.text))
	return c
}

// readWhile consumes and returns the characters that match.
func (t *tokenizer) readWhile(matches func(rune) bool) string {
	start := t.at
	for t.at < len(t.text) && matches(t.text[t.at]) {
		t.at++
	}
	return string(t.text[start:t.at])
}

// line is the number of the line on which the last token ended.
func (t *tokenizer) line() int { return 1 + strings.Count(string(t.text[:t.at]), "\n") }

func isDigit(c rune) bool   { return '0' <= c && c <= '9' }
func isLineEnd(c rune) bool { return c == '\n' || c == '\r' }

func (t *tokenizer) isLetter(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c >= 0xA0 || c == '_' || c == '$' || c == '*' && t.inFile
}

func (t *tokenizer) next() token {
	t.skipSpaceAndComments()
	switch c := t.peek(0); {
	case isDigit(c), c == '.', c == '-' && (isDigit(t.peek(1)) || t.peek(1) == '.'):
		t.skipNumber()
		return token{kind: number}
	case t.isLetter(c):
		return token{word, t.readWhile(func(c rune) bool { return t.isLetter(c) || isDigit(c) || c == '.' || c == '-' })}
	case c == '"', c == '\'':
		text, _ := t.readQuoted(isLineEnd) // Java does not require the closing quote
		return token{c, text}
	}
	return token{kind: t.read()}
}

// skipSpaceAndComments takes a single slash for the start of a line comment, as Java does.
func (t *tokenizer) skipSpaceAndComments() {
	for {
		t.readWhile(func(c rune) bool { return c <= ' ' })
		switch {
		case t.peek(0) != '/':
			return
		case t.peek(1) == '*':
			t.skipBlockComment()
		default:
			t.at = min(t.at+2, len(t.text)) // Java drops the character after the slash, even a line break
			t.skipLine()
		}
	}
}

func (t *tokenizer) skipLine() { t.readWhile(func(c rune) bool { return !isLineEnd(c) }) }

func (t *tokenizer) skipBlockComment() {
	t.at += len("/*")
	for t.at < len(t.text) && (t.peek(0) != '*' || t.peek(1) != '/') {
		t.at++
	}
	t.at = min(t.at+len("*/"), len(t.text))
}

func (t *tokenizer) skipNumber() {
	if t.peek(0) == '-' {
		t.at++
	}
	if t.readWhile(isDigit); t.peek(0) == '.' {
		t.at++
		t.readWhile(isDigit)
	}
}

// readQuoted reads a string from its opening quote to the closing one, or to a character that stops it.
func (t *tokenizer) readQuoted(stops func(rune) bool) (text string, closed bool) {
	var out strings.Builder
	quote := t.read()
	for t.at < len(t.text) && !stops(t.peek(0)) {
		switch c := t.read(); c {
		case quote:
			return out.String(), true
		case '\\':
			out.WriteRune(t.readEscape())
		default:
			out.WriteRune(c)
		}
	}
	return out.String(), false
}

// readEscape reads what follows a backslash: a letter of C, an octal number up to 377, or a literal character.
func (t *tokenizer) readEscape() rune {
	isOctal := func(c rune) bool { return '0' <= c && c <= '7' }
	c := t.read()
	if at := slices.Index([]rune("abfnrtv"), c); at >= 0 {
		return rune("\a\b\f\n\r\t\v"[at])
	}
	if !isOctal(c) {
		return c
	}
	c -= '0'
	for digits := 1; digits < 3 && isOctal(t.peek(0)) && c < 0o40; digits++ {
		c = c<<3 + t.read() - '0'
	}
	return c
}
