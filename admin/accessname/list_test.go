package accessname

import (
	"slices"
	"testing"
)

func TestSplit(t *testing.T) {
	for _, c := range []struct {
		syntax Syntax
		text   string
		want   []string // nil for an error
	}{
		{Names, `a,b`, []string{"a", "b"}},
		{Names, `"a,b"`, []string{"a,b"}},
		{Names, `"a,b",c`, []string{"a,b", "c"}},
		{Names, `"a"`, []string{`"a"`}},
		{Names, `a=1,b=2`, []string{"a=1", "b=2"}},
		{Names, `a, b`, nil},
		{Names, `a,`, nil},
		{Names, `a",b`, nil},
		{Names, "a,b\nc,d", nil},
		{Users, `User:alice,User:bob`, []string{"User:alice", "User:bob"}},
		{Users, `User:CN=a,OU=b`, []string{"User:CN=a,OU=b"}},
		{Users, `CN=a, O=Acme\, Inc.,1.2.840.113549.1.9.1=#16`, []string{`CN=a, O=Acme\, Inc.,1.2.840.113549.1.9.1=#16`}},
		{Users, `CN=a,O="Acme, Inc."`, []string{`CN=a,O="Acme, Inc."`}},
		{Users, `"CN=a,OU=b",bob`, []string{"CN=a,OU=b", "bob"}},
		{Users, `CN=a,OU=b,bob`, nil},
		{Users, `User:CN=a,User:CN=b`, nil},
	} {
		if got, err := c.syntax.Split(c.text); !slices.Equal(got, c.want) || (err != nil) != (c.want == nil) {
			t.Errorf("%s: got %q, %v; want %q", c.text, got, err, c.want)
		}
		if got, err := c.syntax.One(c.syntax.Quote(c.text)); got != c.text {
			t.Errorf("%s in quotes: got %q, %v", c.text, got, err)
		}
	}
}
