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

// The wanted values are what Kafka 4.4 and Java make of these.
func TestKafkaForms(t *testing.T) {
	for text, want := range map[string]string{
		"::1:9092": "[::1]:9092", ":::9092": "[::]:9092", "SSL://::1:19092": "[::1]:19092", "[::1:9092": "[::1]:9092",
		"0:0:0:0:0:0:0:1:1": "[0:0:0:0:0:0:0:1]:1", "fe80::1%eth0:1": "[fe80::1%eth0]:1", "::ffff:127.0.0.1:1": "[::ffff:127.0.0.1]:1",
		"[h]:1": "h:1", "[]:1": ":1", "my_h.:1": "my_h.:1", "0:1": "0.0.0.0:1", "127.1:1": "127.0.0.1:1",
		"2130706433:1": "127.0.0.1:1", "010.0.0.1:1": "10.0.0.1:1", "123456789012:1": "123456789012:1",
	} {
		for _, port := range []uint16{NoDefault, KafkaPort} {
			if a, err := Parse(text, port); err != nil || a.String() != want {
				t.Errorf("%s with default port %d gives %v, %v; want %s", text, port, a, err, want)
			}
		}
	}
}

func TestHostWithoutPort(t *testing.T) {
	for _, text := range []string{"fd00::1:2", "fd00::1:9092", "2001:db8::5054:ff:fe12:3456", "fd00::9092", "[::1:9092]", "1:2:3:4:5:6:7:9092", "9092"} {
		if a, err := Parse(text, KafkaPort); err != nil || a.Host != strings.Trim(text, "[]") {
			t.Errorf("%s gives %v, %v", text, a, err)
		}
	}
}
