package search

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"ringlog/admin/schemas"
	"ringlog/record"
)

func compile(t testing.TB, q Query, registry *schemas.Registry) *Matcher {
	t.Helper()
	m, err := Compile(q, registry)
	if err != nil {
		t.Fatalf("%+v: %v", q, err)
	}
	return m
}

// expectOutcome wants true, false or a part of the error.
func expectOutcome(t *testing.T, q Query, registry *schemas.Registry, r Record, want string) {
	t.Helper()
	matched, err := compile(t, q, registry).Match(t.Context(), r)
	if err == nil && fmt.Sprint(matched) != want || err != nil && (matched || !strings.Contains(err.Error(), want)) {
		t.Errorf("%.200q on %.80q: %v, %v; want %s", q, r.Value, matched, err, want)
	}
}

func TestTextIsFoundAndHighlighted(t *testing.T) {
	const escaped = `{"street":"M\u00fchlweg","state":"paid","gift":"\ud83c\udf81","dir":"C:\\new","n":12}`
	for _, c := range []struct{ value, text, marked string }{
		{escaped, "MÜHLWEG", `M\u00fchlweg`},
		{escaped, `m\u00FChl`, `M\u00fchl`},
		{escaped, `00fchl`, `00fchl`},
		{escaped, `"state": "paid"`, `"state":"paid"`},
		{escaped, "weg\",\n  \"state", `weg","state`},
		{escaped, "🎁", `\ud83c\udf81`},
		{escaped, `c:\new`, `C:\\new`},
		{escaped, `"n": 1 `, ""},
		{escaped, "mühl weg", ""},
		{"Hauptstraße ΟΔΟΣ", "STRASSE οδος", "straße ΟΔΟΣ"},
		{"a\u202eb", "a\ufffdb", "a\u202eb"},
		{"a,b", "a, b", ""},
		{"abc", "6162", ""},
		{strings.Repeat("\x01", 15) + "\xca\xfe", "01 CA", "01 ca"},
		{strings.Repeat("\x01", windowBytes-1) + "\xca\xfe", "0xcafe", "ca  |................|\n00004000  fe"},
		{`["` + strings.Repeat("x", windowBytes-5) + `M\u00fchl"]`, "mühl", `M\u00fchl`},
	} {
		q, value := Query{Text: c.text}, []byte(c.value)
		for _, r := range []Record{{Value: value}, {Key: value}, {Headers: []record.Header{{Value: value}}}} {
			expectOutcome(t, q, nil, r, fmt.Sprint(c.marked != ""))
		}
		shown, marked := c.value, ""
		decoded, _ := Decode(t.Context(), nil, nil, value, Auto)
		if decoded.Format == Hex {
			shown = hex.Dump(value)
		}
		for _, r := range compile(t, q, nil).Ranges(ValuePart, shown, decoded.Format) {
			marked += shown[r.Start:r.End]
		}
		if marked != c.marked {
			t.Errorf("%q marks %q, want %q", c.text, marked, c.marked)
		}
	}
}

func TestRecordsWithSchemas(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "1":
			fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"O","fields":[{"name":"state","type":{"type":"enum","name":"S","symbols":["PAID","REFUNDED"]}},{"name":"n","type":"long"}]}`)
		case "2":
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	registry, err := schemas.New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	const known, down, unknown = "\x00\x00\x00\x00\x01\x02\xce\x49", "\x00\x00\x00\x00\x02\x02\xce\x49", "\x00\x00\x00\x00\x03\x02\xce\x49"
	for _, c := range []struct {
		Query
		key, value, want string
	}{
		{Query{Text: "refunded"}, "", known, "true"},
		{Query{Value: []byte(`"n": 4711`)}, "", known, "true"},
		{Query{Value: []byte("\x02\xce")}, "", known, "true"},
		{Query{Value: []byte("refunded")}, "", known, "false"},
		{Query{Expression: "key.n == 4711"}, known, down, "true"},
		{Query{Text: "refunded"}, known, down, "true"},
		{Query{Text: "refunded"}, "", down, "unavailable"},
		{Query{Text: "refunded"}, down, "", "unavailable"},
		{Query{Text: "refunded"}, "", unknown, "404"},
		{Query{Text: "refunded"}, unknown, "", "false"}, // a long
		{Query{Expression: "key.n == 4711"}, unknown, "", "choose the key format"},
		{Query{Text: "refunded"}, "", known + strings.Repeat("x", schemas.RecordBytesMax), "schema 1"},
		{Query{Text: "refunded", Expression: "offset > 0"}, "", down, "false"},
		{Query{Value: []byte("PAID"), Expression: "offset == 0"}, "", down, "unavailable"},
		{Query{Expression: "!has(value.n)"}, "", down, "unavailable"},
		{Query{Expression: "value in [1, 2]"}, "", down, "unavailable"},
		{Query{Expression: "value != null"}, "", down, "unavailable"},
		{Query{Expression: "key.missing == 1 || value.n == 1"}, known, down, "unavailable"},
		{Query{Expression: "value.n == 1 || offset == 0"}, "", down, "true"},
		{Query{Expression: "key == 0x0102ce49", KeyFormat: Integer}, known, "", "true"},
	} {
		expectOutcome(t, c.Query, registry, Record{Key: []byte(c.key), Value: []byte(c.value)}, c.want)
	}
	expectOutcome(t, Query{Text: "refunded"}, nil, Record{Value: []byte(known)}, "no schema registry")
	expectOutcome(t, Query{Text: "refunded", ValueFormat: Hex}, nil, Record{Value: []byte(known)}, "false")
}

func TestExpressions(t *testing.T) {
	r := Record{Partition: 2, Offset: 7, Timestamp: 1500,
		Headers: []record.Header{{Key: []byte("h"), Value: []byte("old")}, {Key: []byte("h"), Value: []byte("new")}, {Key: []byte("none")}},
		Value:   []byte(`{"id":9007199254740993,"max":18446744073709551615,"f":2.0,"n":2,"\u0073":"\u00dc","o":{"a":[1,{"b":null}]}}`)}
	for want, sources := range map[string][]string{
		"true": {
			`value.id == 9007199254740993 && value.id > 9007199254740992 && value.max == 18446744073709551615u`,
			`value.f == 2 && value.n == 2.0 && value.n < 2.5 && value.f in [1, 2] && value.n in [2.0] && offset > 6.5`,
			`value.s == "Ü" && value.s.lower() == "ü" && value.s.matches("^\\pL{1,20}$")`,
			`value.o == {"a": [1, {"b": null}]} && {"b": null} == value.o.a[1] && type(value) == map`,
			`headers.h == "new" && headers.none == null && size(headers) == 2 && !("x" in headers)`,
			`key == null && partition == 2 && timestamp == timestamp("1970-01-01T00:00:01.5Z")`,
			`[value.o].exists(value, value.a[0] == 1)`,
		},
		"false":    {`value.id == 9007199254740992`, `value.x != 1`, `key.x == 1`, `headers.x != "a"`, `headers.h == "old"`, `headers.none == ""`, `headers.h.x == "new"`},
		"not bool": {`value.s`},
	} {
		for _, source := range sources {
			expectOutcome(t, Query{Expression: source}, nil, r, want)
		}
	}
	expectOutcome(t, Query{HeaderName: []byte("h"), HeaderValue: []byte("ol")}, nil, r, "true")
	expectOutcome(t, Query{HeaderName: []byte("none"), HeaderValue: []byte("ol")}, nil, r, "false")
	expectOutcome(t, Query{Expression: `!(key in ["a"]) && key in [b"\xff"]`}, nil, Record{Key: []byte{0xff}}, "true")
	expectOutcome(t, Query{Expression: `value.a == 2 && value == {"a": 2}`}, nil, Record{Value: []byte(`{"a":1,"\u0061":2}`)}, "true")
	expectOutcome(t, Query{Text: "NONE"}, nil, r, "true")
	expectOutcome(t, Query{Expression: `value.startsWith("[INFO]")`}, nil, Record{Value: []byte("[INFO] up")}, "true")
}

func TestCompileErrors(t *testing.T) {
	for _, c := range [][2]string{
		{`state == "paid"`, "column 1: undeclared reference to 'state'; the variables are"},
		{`value.a = 1`, "compare with =="},
		{`value.a and value.b`, "with &&"},
		{`value.a.toLowerCase() == ""`, "use lower()"},
		{`timestamp > 5`, "write a time as"},
		{`timestamp > timestamp("today")`, "invalid timestamp"},
		{`timestamp.getHours("Nowhere") == 1`, "unknown time zone"},
		{`offset + 1`, "write a condition"},
		{`value.matches("(")`, "missing closing )"},
		{`value.matches(key)`, "in quotes"},
		{`value.matches("(abc){1000}")`, "too large"},
		{`value.matches("(?i)[` + strings.Repeat("B-\U0001e942", 30) + `]")`, "too large"},
		{`value.matches(r"[` + strings.Repeat(`\pL`, 300) + `]")`, "too large"},
		{`{b"a": 1} == value`, "invalid expression"},
		{`[1].map(a, {a: a}).map(a, {a: a})`, "type list(map(dyn, dyn));"}, // the type does not grow
		{`google.protobuf.ListValue{values: value} == []`, "cannot be constructed"},
		{strings.Repeat("[", 100) + strings.Repeat("]", 100), "recursion"},
		{strings.Repeat(" ", QueryBytesMax) + "true", "at most"},
	} {
		if _, err := Compile(Query{Expression: c[0]}, nil); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%.60s: %v, want %s", c[0], err, c[1])
		}
	}
}

func TestLimitsAreReported(t *testing.T) {
	r := Record{Value: fmt.Appendf(nil, `{"s":"%s","l":[%s1]}`, strings.Repeat("x", 1<<20), strings.Repeat("1,", 999))}
	for _, c := range [][2]string{
		{`value.l.all(a, value.l.all(b, a > 0)) || true`, "cost limit"},
		{`value.l.exists(a, value.s.contains("y"))`, "cost limit"},
		{`value.l.all(a, value == value)`, "cost limit"},
		{`value.s.contains(value.s)`, "cost limit"},
		{`value.s.matches("y{100}")`, "cost limit"},
		{`[value.s]` + strings.Repeat(`.map(a, [a, a])`, 8) + `.all(a, a == a)`, "cost limit"},
		{`[value.s]` + strings.Repeat(`.map(a, a + a)`, 4) + `.size() == 1`, "memory limit"},
		{`[value.l]` + strings.Repeat(`.map(a, a + a)`, 9) + `.size() == 1`, "memory limit"},
		{`value.l.map(a, [` + strings.Repeat("a,", 200) + `a]).size() > 0`, "memory limit"},
		{`value.l.filter(a, value.s.startsWith("x") && a == value.l[0]).size() == 1000`, "true"},
	} {
		expectOutcome(t, Query{Expression: c[0]}, nil, r, c[1])
	}
	var wide Record
	for i := range 1200 {
		wide.Headers = append(wide.Headers, record.Header{Key: fmt.Append(nil, i)})
	}
	expectOutcome(t, Query{Expression: "headers.all(a, headers.exists(b, true))"}, nil, wide, "cost limit")
	for _, value := range []string{strings.Repeat("[", 1000) + strings.Repeat("]", 1000), "[" + strings.Repeat("1,", documentTokensMax) + "1]"} {
		expectOutcome(t, Query{Expression: "value[0] == 1"}, nil, Record{Value: []byte(value)}, "too large")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, q := range []Query{{Text: "1,1"}, {Expression: "value.l.all(a, a > 0)"}} {
		if _, err := compile(t, q, nil).Match(ctx, r); !errors.Is(err, context.Canceled) {
			t.Errorf("%+v after cancellation: %v", q, err)
		}
	}
}

func TestDecode(t *testing.T) {
	for _, c := range []struct {
		format       Format
		digits, want string
	}{
		{Integer, "fffe", "int -2 <nil>"},
		{Integer, "7fffffffffffffff", "int 9223372036854775807 <nil>"},
		{Integer, "000001", "2, 4 or 8"},
		{Auto, "000000000000002a", "hex"},
		{Auto, "3432", "text 42"},
		{JSON, "3432", "json 42"},
		{Auto, "93010203", "hex"},
		{Auto, "81a1610100", "hex"},
		{Auto, "82a162cfffffffffffffffffa161c40101", `msgpack {"b":18446744073709551615,"a":"AQ=="}`},
		{MessagePack, "8201d6ff0000000102d40501", `{"1":"1970-01-01T00:00:01Z","2":{"type":5,"data":"AQ=="}}`},
		{MessagePack, "ddffffffff", "malformed"},
		{MessagePack, strings.Repeat("91", 100) + "01", "too deeply"},
		{MessagePack, strings.Repeat("81", 24) + strings.Repeat("01", 25), "too large"}, // each level doubles the escapes
		{Auto, "bf61619ff93e00f97e007f61786179ffffff", `cbor {"a":[1.5,"NaN","xy"]}`},
		{CBOR, "823bffffffffffffffffc249010000000000000000", "[-18446744073709551616,18446744073709551616]"},
		{CBOR, "9bffffffffffffffff01ff", "malformed"},
		{Registry, "01", "schema id"},
	} {
		data, _ := hex.DecodeString(c.digits)
		d, err := Decode(t.Context(), nil, nil, data, c.format)
		if got := fmt.Sprintf("%s %s %v", d.Format, d.Data, err); !strings.Contains(got, c.want) {
			t.Errorf("%s %s: %.200q, want %s", c.format, c.digits, got, c.want)
		}
	}
}

func TestExtract(t *testing.T) {
	for text, want := range map[string]string{"a[1].b": "ü", "a.0": "9007199254740993", `["x.y"]`: "{}", "a[2]": "", "a[0].b": ""} {
		path, err := ParsePath(text)
		fields, _ := Extract([]byte(`{"a":[9007199254740993,{"b":"\u00fc"}],"x.y":{}}`), path)
		if err != nil || fields[0].Text != want {
			t.Errorf("%s: %q, %v; want %q", text, fields[0].Text, err, want)
		}
	}
	for _, text := range []string{"a..b", "a[", "a[]", "a[x]", "a[0]b", `["a"`} {
		if _, err := ParsePath(text); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}
