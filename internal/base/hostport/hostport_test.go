package hostport

import (
	"strings"
	"testing"
)

func TestSpellingsOfLists(t *testing.T) {
	for want, texts := range map[string][]string{
		"a:1 b:9092":            {"a:1,b", " a:01 , b:9092, ", `"a:1,b"`, `'a:1', "b"`, `["a:1", "b"]`, "[a:1,b]", "“a:1;b”", "a:1\u00a0b:9092", "ssl://a:1/,INTERNAL://b"},
		"[::1]:9092 [::2]:9092": {"::1,::2", "[::1],[::2]", "[[::1]:9092, [::2]:9092]"},
		"":                      {"", `""`, " , "},
	} {
		for _, text := range texts {
			if list, err := ParseList(text, KafkaPort); err != nil || strings.Join(Strings(list), " ") != want {
				t.Errorf("%q gives %v, %v; want %s", text, list, err, want)
			}
		}
	}
	for _, text := range []string{`"a:1`, "a:1 # east", "a 1", "a: 1", "a:", "a:65536", "a:1/path", "SSL://", "a\u200b:1", "u:secret@a:1", "u:secret,x@a:1", "u:secret"} {
		if list, err := ParseList(text, KafkaPort); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q gives %v, %v", text, list, err)
		}
	}
	if a, err := Parse("a", NoDefault); err == nil {
		t.Errorf("an address without a port gives %v", a)
	}
}

func TestSameAddress(t *testing.T) {
	for pair, want := range map[string]bool{
		"LocalHost,127.0.0.1:9092": true, "[0:0::1],::1": true, "::ffff:10.0.0.1,10.0.0.1": true, "SSL://A,a": true,
		"a:1,a:2": false, "a,a.example": false, "localhost,127.0.0.2": false,
	} {
		if list, err := ParseList(pair, KafkaPort); err != nil || list[0].Same(list[1]) != want {
			t.Errorf("%s: want %v; %v", pair, want, err)
		}
	}
}
