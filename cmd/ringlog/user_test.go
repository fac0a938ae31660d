package main

import (
	"strings"
	"testing"
)

func TestPasswordIsDecodedByItsByteOrderMark(t *testing.T) {
	for input, want := range map[string]string{
		"\xfe\xff\x00p\x00w\x00\r\x00\n": "pw", "\xff\xfep\x00w\x00": "pw", "\xff\xfe\x36\x04": "ж", "\ufeffpw \r\n": "pw ", "p": "p",
		"p\x00w\x00": "", "a\nb": "",
	} {
		if got, err := readPassword(strings.NewReader(input)); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", input, got, err, want)
		}
	}
}
