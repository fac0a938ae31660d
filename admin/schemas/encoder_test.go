package schemas

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// checkEncoding compares each input, once it is encoded and decoded, or its error with a part of the expected text.
func checkEncoding(t *testing.T, registry *Registry, cases map[string]string) {
	t.Helper()
	encoder, err := registry.Encoder(t.Context(), Choice{ID: "1"})
	if err != nil {
		t.Fatal(err)
	}
	for input, want := range cases {
		if input == "sample" {
			sample, _ := encoder.Sample()
			input = string(sample)
		}
		data, err := encoder.Encode(t.Context(), []byte(input), nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = decoded(t, registry, data)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%.200s: got %.400s, want %s", input, got, want)
		}
	}
}

func TestEncodeAvro(t *testing.T) {
	checkEncoding(t, registryOf(t, "", `{"type":"record","name":"R","fields":[
		{"name":"items","default":[],"type":{"type":"array","items":{"type":"record","name":"Item","fields":[{"name":"n","type":"int"}]}}},
		{"name":"f","default":0,"type":"float"}, {"name":"u","default":null,"type":["null","int","double","string","R"]},
		{"name":"d","default":"\u00ff","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}},
		{"name":"t","default":0,"type":{"type":"long","logicalType":"timestamp-millis"}},
		{"name":"x","default":"a","type":{"type":"fixed","name":"X","size":1}}, {"name":"e","default":"A","type":{"type":"enum","name":"E","symbols":["A","B"]}}]}`), map[string]string{
		"sample":                            `{"items":[{"n":0}],"f":0,"u":0,"d":0.00,`,
		`{}`:                                `{"items":[],"f":0,"u":null,"d":-0.01,"t":"1970-01-01T00:00:00Z","x":"61","e":"A"}`,
		`{"f":0.1,"u":1.5,"d":1.28}`:        `"f":0.1,"u":1.5,"d":1.28`,
		`{"f":"-Inf","u":"7"}`:              `"f":"-Inf","u":"7"`,
		`{"u":{"string":"a"}}`:              `"u":"a"`,
		`{"t":9223372036854775807}`:         `"t":9223372036854775807`,
		`{"items":[{"n":1},{}]}`:            "items[1].n: the field is missing",
		`{"items":[{"n":2147483648}]}`:      "items[0].n: expected a 32-bit integer",
		`{"items":[{"n":1.5}]}`:             "expected a 32-bit integer",
		`{"u":{"typo":1}}`:                  "u.typo: unknown field",
		`{"u":true}`:                        "u: expected one of null, int",
		`{"f":16777217}`:                    "f: 16777217 would be rounded",
		`{"f":1,"f":2}`:                     "f: the field is repeated",
		`{"f":1e99999999}`:                  "too many digits",
		`{"d":1.234}`:                       "d: expected at most 2 decimal places",
		`{"d":100}`:                         "d: expected at most 2 digits",
		`{"t":"2024-01-01T00:00:00.0001Z"}`: "units of 1ms",
		`{"x":"0000"}`:                      "x: expected 1 bytes",
		`{"e":"C"}`:                         "e: expected one of A, B",
		`{"u":"\ud800"}`:                    "unpaired surrogate",
		"{}\n{}":                            "invalid JSON in line 2",
		"":                                  "invalid JSON",
	})
	checkEncoding(t, registryOf(t, "", `{"type":"record","name":"A","fields":[{"name":"a","type":["A",{"type":"record","name":"B","fields":[{"name":"a","type":["A","B"]}]}]}]}`),
		map[string]string{strings.Repeat(`{"a":`, 30) + "1" + strings.Repeat("}", 30): errTooComplex.Error()})
}

func TestEncodeProtobuf(t *testing.T) {
	checkEncoding(t, registryOf(t, "PROTOBUF", `import "google/protobuf/any.proto"; import "google/protobuf/struct.proto"; import "google/protobuf/timestamp.proto";
		message A { optional A a = 1; repeated B items = 2; oneof o { float f = 3; string my_name = 4; } map<int32, bool> m = 5; optional E e = 6;
			optional google.protobuf.Any any = 7; optional google.protobuf.Struct s = 8; optional google.protobuf.Timestamp t = 9; optional google.protobuf.Value v = 10; }
		message B { required uint64 n = 1; } enum E { X = 1; }`), map[string]string{
		"sample": `{"items":[{"n":"0"}],"f":0,"m":{},"e":"X"`,
		`{"myName":"a","f":null,"m":{"1":false}}`: `"my_name":"a","m":{"1":false}`,
		`{"items":[{"n":18446744073709551615}]}`:  `"18446744073709551615"}`,
		`{"any":{"@type":"x/B","value":"CAE="}}`:  `"any":{"@type":"x/B","value":"CAE="}`,
		`{"a":{"items":[{"n":-1}]}}`:              "a.items[0].n: expected an unsigned",
		`{"items":[{}]}`:                          "items[0].n: the field is required",
		`{"typo":1}`:                              "typo: unknown field",
		`{"f":1,"my_name":""}`:                    "my_name: cannot be set together with f",
		`{"m":{"1":true,"01":true}}`:              "m.01: the key is repeated",
		`{"e":2}`:                                 "e: expected one of X",
		`{"s":{"n":9007199254740993}}`:            "s.n: 9007199254740993 would be rounded",
		`{"t":5}`:                                 `t: expected a Timestamp such as "1970`,
	})
}

func TestEncodeJSONSchema(t *testing.T) {
	checkEncoding(t, serve(t, func(path string) string {
		if path == "/schemas/ids/1" {
			return schema("JSON", `{"additionalProperties":false,"properties":{"item":{"oneOf":[{"type":"null"},{"$ref":"item.json"}]}}}`, "item.json")
		}
		return schema("JSON", `{"type":"object","required":["n"],"properties":{"n":{"type":"integer","maximum":9007199254740992}}}`)
	}), map[string]string{
		"sample":                          `{"item":{"n":0}}`,
		`{"item":{"n":9007199254740993}}`: "item.n: maximum",
		`{"item":{}}`:                     "item: missing property 'n'",
		`{"typo":1}`:                      "'typo' not allowed",
	})
	for _, draft := range []string{"", `"$schema":"https://json-schema.org/draft/2020-12/schema",`} {
		checkEncoding(t, registryOf(t, "JSON", `{`+draft+`"items":{"allOf":[{"$ref":"#"},{"$ref":"#"}]}}`),
			map[string]string{strings.Repeat("[", 50) + strings.Repeat("]", 50): errTooComplex.Error()})
	}
}

func TestJSONSchemaReadsNoFileOrURL(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a URL was fetched") }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "other.json")
	if err := os.WriteFile(file, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{server.URL, "file://" + file} {
		for _, keyword := range []string{"$ref", "$schema"} {
			_, err := registryOf(t, "JSON", fmt.Sprintf("{%q:%q}", keyword, address)).Encoder(t.Context(), Choice{ID: "1"})
			if !strings.Contains(fmt.Sprint(err), "not among the schema's references") {
				t.Errorf("%s %s: %v", keyword, address, err)
			}
		}
	}
}

func TestEditableLosesNothing(t *testing.T) {
	for _, c := range []struct{ kind, schema, data, want string }{
		{"", `["int","long"]`, "\x00\x02", `1`},
		{"", `["int","long"]`, "\x02\x02", `{"long":1}`},
		{"", `"string"`, "\x02\xff", ""},
		{"PROTOBUF", `message A { optional A a = 1; }`, "\x00\x0a\x02\x10\x01", ""},
		{"PROTOBUF", `message A { optional string s = 1; }`, "\x00\x0a\x01\xff", ""},
	} {
		registry := registryOf(t, c.kind, c.schema)
		decoded(t, registry, framed(1, c.data)) // fills the cache without a timeout
		if text, _, err := registry.Editable(t.Context(), framed(1, c.data)); errors.Is(err, errLossy) != (c.want == "") || c.want != "" && string(text) != c.want {
			t.Errorf("%s %q: got %s, %v", c.schema, c.data, text, err)
		}
	}
}

func TestWaitForEncodingEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := &Registry{encoding: make(chan struct{}, 1), cache: map[schemaKey]*entry{{id: 1}: {decode: func(data []byte) ([]byte, error) {
		cancel()
		return data, nil
	}}}}
	r.encoding <- struct{}{}
	if _, _, err := r.Editable(ctx, []byte{0, 0, 0, 0, 1, '7'}); !errors.Is(err, context.Canceled) {
		t.Errorf("Editable: %v", err)
	}
	if _, err := (&Encoder{registry: r}).Encode(ctx, nil, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("Encode: %v", err)
	}
}
