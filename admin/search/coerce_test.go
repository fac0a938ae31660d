package search

import (
	"errors"
	"fmt"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"ringlog/record"
)

func TestOperandsAreConverted(t *testing.T) {
	r := Record{Timestamp: 1780390800000, Key: []byte(`["k\u00fc"]`),
		Headers: []record.Header{{Key: []byte("tries"), Value: []byte("3")}, {Key: []byte("retry"), Value: []byte("true")}, {Key: []byte("latin"), Value: []byte("caf\xe9")}},
		Value: []byte(`{"n":30,"f":30.5,"max":18446744073709551615,"id":"9007199254740993","price":"12.50","code":"007","s":"n/a","none":null,"zip":10115,` +
			`"at":"2026-06-02T11:00:00+02:00","end":"2026-06-02T10:00:00.5Z","took":"1.5s","ms":1780390800000,` +
			`"o":{"city":"M\u00e1laga"},"tags":["blue","7"],"items":[{"x":1},{},{"x":"a"}]}`)}
	const nine = `timestamp("2026-06-02T09:00:00Z")`
	for want, sources := range map[string][]string{
		"true": {
			`value.f * 2 > 50`, `value.f * 2 == 61`, `value.n * 1.5 == 45`, `value.f + 1 == 31.5`, `31 - value.f == 0.5`, `value.f / 2 == 15.25`, `value.f % 2 == 0.5`,
			`value.n + value.f == 60.5`, `value.n * 2 * 0.25 == 15.0`, `offset + 0.5 > 0`, `value.n / 4 == 7`, `value.n / 4.0 == 7.5`, `int(value.f * 2) == 61`,
			`value.max - 1 == 18446744073709551614u`, `value.max + -1 > 0`, `value.n + 1u == 31u`,
			`value.id == 9007199254740993`, `value.id - 1 == 9007199254740992`, `value.price > 9`, `-value.price < 0`, `value.price * headers.tries == 37.5`,
			`headers.tries >= 3`, `headers.tries in [2, 3]`, `7 in value.tags`, `value.n == "30"`, `value.n in ["30"]`, `headers.retry == true`, `value.code != 7`,
			`7 in value.tags + value.tags`, `(value.tags + dyn([30])).contains(value.n)`, `value.code + value.s == "007n/a"`,
			`value.at >= ` + nine, nine + ` == value.at`, `value.at == timestamp`, `value.at in [` + nine + `]`, `value.at < value.end`, `value.end > "2026-06-02T10:00:00Z"`,
			`value.end - value.at > duration("1h")`, `value.at + duration("1h") > timestamp`, `timestamp - value.at == duration("0s")`, `value.took > duration("1s")`,
			`value.at.getHours() == 9`, `value.at.getHours("+02:00") == 11`, `timestamp(value.ms / 1000) == timestamp`,
			`value.contains("blue")`, `value.contains("Málaga")`, `value.startsWith("{\"n\":30")`, `value.endsWith("]}")`, `value.matches("bl.e")`, `value.upper().contains("BLUE")`,
			`string(value).contains("blue")`, `value.o.contains("laga")`, `key.contains("ü")`, `key == '["kü"]'`, `value.o == '{"city":"Málaga"}'`,
			`value.zip.startsWith("101")`, `value.f.endsWith(".5")`, `value.contains(value.zip)`, `headers.latin.contains("caf")`, `value.tags.contains("blue")`,
			`value.s > 1 || value.n == 30`, `value.items.exists(i, i.x > 0)`, `value.none == null`, `type(value.none) == null_type`, `value.none in [null]`,
		},
		"false": {
			`value.f * 2 > 61`, `value.id == 9007199254740992`, `value.at != timestamp`, `value.at > timestamp`, `value.contains("red")`, `value.tags.contains("blu")`, `value.s == 1`,
			`value.s > 1 && value.n == 0`, `value.price == "12.5"`, `headers.latin in {"a": 1}`,
			// Absent fields and nulls are no type errors.
			`value.absent * 2 > 1`, `value.tags[5] == "a"`, `value.n.x > 1`, `value.none > 1`, `1 + value.none > 1`, `value.none.contains("a")`, `value.none.lower() == "a"`,
			`size(value.none) > 0`, `int(value.none) > 0`, `value.none.exists(x, true)`, `1 in value.none`, `!value.none`, `value.none || value.absent`, `value.none && true`,
			`value.none ? true : true`, `value.none.getHours() > 0`, `timestamp(value.none) > timestamp`, `-value.none > 0`,
		},
		"type error": {
			`value.s > 1`, `!(value.s > 1)`, `value.s * 2 > 1`, `value.code > 1`, `value.o + 1 > 1`, `value.s > timestamp`, `value.ms > timestamp`, `value.ms == timestamp`,
			`value.ms in [timestamp]`, `timestamp(value.ms) > timestamp`, `int(value.s) > 1`, `value.n / 0 > 1`, `value.id * 9000 > 1`, `size(value.n) > 1`, `"a" in value.s`,
			`value.tags.startsWith("b")`, `value.items.contains("a")`, `value.items.x == 1`, `value.s.exists(x, true)`, `value.s && true`,
			`headers.tries + headers.tries > 9`, `value.n + "1" == "301"`,
			`headers.tries + headers.tries == 6`, `6 != headers.tries + headers.tries`, `headers.tries + headers.tries in [6]`,
			// A missing field does not hide them.
			`value.absent > 1 || value.s > 1`, `value.absent || value.s`, `value.items.exists(i, i.x > 1)`,
		},
	} {
		for _, source := range sources {
			matched, err := compile(t, Query{Expression: source}, nil).Match(t.Context(), r)
			got := fmt.Sprint(matched)
			if _, mistyped := errors.AsType[*TypeError](err); mistyped && !matched {
				got = "type error"
			} else if err != nil {
				got = "unexamined"
			}
			if got != want {
				t.Errorf("%s: %s (%v), want %s", source, got, err, want)
			}
		}
	}
}

func TestTimeLayouts(t *testing.T) {
	const midnight = `timestamp("2026-06-02T00:00:00Z")`
	q := Query{Expression: `value == ` + midnight + ` && timestamp(value) == ` + midnight}
	for _, text := range []string{"2026-06-02", "2026-06-02t00:00:00z", "2026-06-02 00:00:00.000", "2026-06-02T00:00", "2026-06-02T02:00+02:00",
		"2026-06-02T02:00:00.000+0200", "2026-06-02 02:00:00+02", "2026-06-02 02:00:00 +0200", "2026-06-02 00:00:00 UTC"} {
		expectOutcome(t, q, nil, Record{Value: []byte(text)}, "true")
	}
	for _, text := range []string{"02/06/2026", "2026-06-02 00:00:00 EST", "2026-13-02"} {
		expectOutcome(t, q, nil, Record{Value: []byte(text)}, "cannot apply == to string and timestamp")
	}
}

func TestConversionsApplyToEveryFormat(t *testing.T) {
	const text = `{"sum":30.5,"at":"2026-06-02T09:00:00Z","tag":"blue"}`
	concise, _ := cbor.Marshal(map[string]any{"sum": 30.5, "at": "2026-06-02T09:00:00Z", "tag": "blue"})
	q := Query{Expression: `value.sum * 2 > 50 && value.at > timestamp("2026-01-01T00:00:00Z") && value.contains("blue")`}
	for _, value := range []string{text, "\uFEFF" + text + "\r", string(concise)} {
		expectOutcome(t, q, nil, Record{Value: []byte(value)}, "true")
	}
}

func TestFieldOfInvalidJSONIsTypeError(t *testing.T) {
	for value, want := range map[string]string{`{"n":NaN}`: "not valid JSON", `{ "n":1,}`: "not valid JSON", "{main} n": "false", "n": "false"} {
		expectOutcome(t, Query{Expression: "value.n > 0"}, nil, Record{Value: []byte(value)}, want)
		expectOutcome(t, Query{Expression: `value.contains("absent")`}, nil, Record{Value: []byte(value)}, "false")
	}
}

// A group stops before a record that cannot be examined, but not before one with a type error.
func TestTypeErrorRulesOutAnUndecodedRecord(t *testing.T) {
	r := Record{Key: []byte("text"), Value: []byte("\x00\x00\x00\x00\x01\x02")}
	expectOutcome(t, Query{Text: "absent", Expression: "key > 1"}, nil, r, "cannot apply > to string and int")
	expectOutcome(t, Query{Expression: "key > 1 || value.n > 1"}, nil, r, "no schema registry")
}
