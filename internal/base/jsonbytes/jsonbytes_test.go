package jsonbytes

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"
)

// addSeeds adds random sequences of pieces, whose plain runs put each piece at every place of a word and a block.
func addSeeds(f *testing.F, pieces ...string) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		var text string
		for range random.IntN(8) {
			text += strings.Repeat("x", random.IntN(1<<random.IntN(9)))
			text += strings.Repeat(pieces[random.IntN(len(pieces))], 1+random.IntN(1<<random.IntN(9)))
		}
		f.Add([]byte(text))
	}
}

func TestValidUTF8AgreesOnEveryRange(t *testing.T) {
	edges := []byte{0, 0x7F, 0x80, 0x8F, 0x90, 0x9F, 0xA0, 0xBF, 0xC0, 0xC2, 0xFF}
	for first := range 256 {
		for _, second := range edges {
			for _, third := range edges {
				for _, fourth := range edges {
					for _, at := range []int{0, blockBytes - 2, blockBytes - 1} {
						text := bytes.Repeat([]byte{'x'}, 2*blockBytes+1)
						copy(text[at:], []byte{byte(first), second, third, fourth})
						for _, text := range [][]byte{text, text[:blockBytes+1], append(text[:len(text)-1:len(text)-1], second)} {
							if ValidUTF8(text) != utf8.Valid(text) {
								t.Fatalf("%q: got %v", text, ValidUTF8(text))
							}
						}
					}
				}
			}
		}
	}
}

func FuzzEscaper(f *testing.F) {
	addSeeds(f, `"`, `\`, "/", " ", "!", "#", "\x00", "\x1f", "\x7f", "\b\f\n\r\t", "¢", "\u0710", "東", "😀", "\u2027", "\u2028", "\u2029", "\xe2\x80")
	escaper := NewEscaper("\b\f\n\r\t", "\u2028\u2029")
	f.Fuzz(func(t *testing.T, text []byte) {
		if ValidUTF8(text) != utf8.Valid(text) {
			t.Fatalf("ValidUTF8(%q) is %v", text, ValidUTF8(text))
		}
		text = bytes.ToValidUTF8(text, nil)
		want := bytes.NewBufferString("\u2028")
		library := json.NewEncoder(want)
		library.SetEscapeHTML(false)
		if err := library.Encode(string(text)); err != nil {
			t.Fatal(err)
		}
		if got := string(escaper.Append([]byte("\u2028\""), text)) + "\"\n"; got != want.String() {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func FuzzUnescape(f *testing.F) {
	addSeeds(f, `\"`, `\\`, `\/\b\f\n\r\t`, `\u0000`, `\u00e9`, `\uFFFD`, `\ud83d\ude00`, "é", "😀", " !#", `\ud83d`, `\ude00`, `\u12`, `\x`, `\`, `"`, "\x1f")
	f.Fuzz(func(t *testing.T, content []byte) {
		quoted := []byte(`"` + string(content) + `","the rest":1`)
		want, err := jsontext.NewDecoder(bytes.NewReader(quoted)).ReadToken()
		text := bytes.Clone(quoted[1:])
		written, read := Unescape(text)
		if !bytes.Equal(text[read:], quoted[1+read:]) {
			t.Fatalf("%q: the unread text became %q", content, text[read:])
		}
		accepted := ByteAt(text, read) == '"' && ValidUTF8(text[:written])
		if accepted != (err == nil) || accepted && string(text[:written]) != want.String() {
			t.Errorf("%q: got %q (accepted: %v), want %q (%v)", content, text[:written], accepted, want, err)
		}
	})
}

func FuzzIndex(f *testing.F) {
	const document = ` {"a":[-0.5e+1,10,true,false,null,{},[]],"long name \u00e9\"":{"b":"\ud83d"}} `
	for at := range len(document) {
		f.Add([]byte(document[:at]))
		for _, other := range []string{"", `"`, `\`, ",", "0", "]", " ", "\x1f"} {
			f.Add([]byte(document[:at] + other + document[at+1:]))
		}
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, tokensMax := range []int{0, 1000} {
			index := Index{TokensMax: tokensMax, DepthMax: 100}
			end := index.Scan(text)
			if valid := end >= 0 && SkipSpace(text, end) == len(text); !index.TooLarge && valid != json.Valid(text) {
				t.Errorf("%q: got the end %d", text, end)
			}
		}
	})
}

func TestPlainASCIIStopsAtEveryOtherByte(t *testing.T) {
	const size = 2*blockBytes + 8 + 3
	for c := range 256 {
		for _, filler := range []byte(" !#[]\x7f") {
			for at := range size {
				text, want := bytes.Repeat([]byte{filler}, size), size
				text[at] = byte(c)
				if c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' {
					want = at
				}
				if got := PlainASCII(text); got != want {
					t.Fatalf("%q: got %d, want %d", text, got, want)
				}
			}
		}
	}
}
