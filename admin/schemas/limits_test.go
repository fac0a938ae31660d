package schemas

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// A busy machine must not reach the time limit before the step limit.
func init() { validationTime = time.Hour }

// numbered repeats a format with the numbers from 1 and their successors.
func numbered(format string, count int) string {
	var out strings.Builder
	for i := 1; i <= count; i++ {
		fmt.Fprintf(&out, format, i, i+1)
	}
	return out.String()
}

func TestJSONSchemaWorkIsBounded(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("[", depth) + "1" + strings.Repeat("]", depth) }
	for name, c := range map[string]struct{ schema, input string }{
		"failures under not": {`{"not":{"$ref":"#/definitions/a"},"definitions":{"a":{"type":"array","items":{"$ref":"#/definitions/a"},"contains":{"$ref":"#/definitions/a"}}}}`, nested(17)},
		"many alternatives":  {`{"items":{"anyOf":[true` + strings.Repeat(",false", 1000) + `]}}`, "[1" + strings.Repeat(",1", 1000) + "]"},
		"reference chain":    {`{"items":{"$ref":"#/definitions/1"},"definitions":{` + numbered(`"%d":{"$ref":"#/definitions/%d"},`, 100) + `"101":{"$ref":"#"}}}`, nested(60)},
		"slow pattern":       {`{"pattern":"^b.{1000}"}`, `"` + strings.Repeat("a", 500_000) + `"`},
	} {
		t.Run(name, func(t *testing.T) {
			checkEncoding(t, registryOf(t, "JSON", c.schema), map[string]string{c.input: errTooComplex.Error()})
		})
	}
	for text, want := range map[string]string{
		`{"anyOf":[true` + strings.Repeat(",true", subschemasMax) + `]}`: "subschemas",
		`{"pattern":"` + strings.Repeat("a{1000}", 300) + `"}`:           errPatternSize.Error(),
	} {
		if _, err := registryOf(t, "JSON", text).Encoder(t.Context(), Choice{ID: "1"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.40s: got %v, want %s", text, err, want)
		}
	}
	var err error
	func() {
		defer recoverSchema(&err)
		new(validationMeter).charge(1)
	}()
	if !strings.Contains(fmt.Sprint(err), errValidationTime.Error()) {
		t.Errorf("after the deadline: %v", err)
	}
}

func TestMeteredKeywordsStillValidate(t *testing.T) {
	checkEncoding(t, registryOf(t, "JSON", `{"properties":{"e":{"type":"string","enum":["a","b"]},"d":{"format":"date"},"p":{"pattern":"^\\p{L}{1,255}$"},"r":{"format":"regex"}}}`), map[string]string{
		"sample":                              `"e":"a"`,
		`{"d":"2024-02-29","p":"ü","r":"a+"}`: `"r":"a+"}`,
		`{"e":"c"}`:                           "e: value must be one of",
		`{"d":"2023-02-29"}`:                  "not valid date",
		`{"p":"1"}`:                           "does not match",
		`{"r":"("}`:                           "not valid regex",
	})
}

func TestProtobufWorkIsBounded(t *testing.T) {
	for _, c := range []struct{ schema, data, want string }{
		{"message A { repeated A a = 1;" + numbered("optional bool f%d = %d;", 1000) + "}", strings.Repeat("\x0a\x00", 5000), errTooLarge.Error()},
		{"message A { oneof o {" + numbered("bool f%d = %d;", oneofFieldsMax+1) + "}}", "", "a oneof of A"},
		{"package " + strings.Repeat("p", packageBytesMax+1) + "; message A {}", "", "package name"},
	} {
		if got := decoded(t, registryOf(t, "PROTOBUF", c.schema), framed(1, "\x00", c.data)); !strings.Contains(got, c.want) {
			t.Errorf("%.40s: got %.80s, want %s", c.schema, got, c.want)
		}
	}
}

func TestSubjectCannotLeaveItsPath(t *testing.T) {
	registry := serve(t, func(path string) string {
		t.Errorf("%s was requested", path)
		return ""
	})
	for _, subject := range []string{".", "..", "../schemas/ids/1"} {
		_, badVersion := registry.Version(t.Context(), subject, "")
		_, badList := registry.Versions(t.Context(), subject)
		if err := errors.Join(badVersion, badList); strings.Count(fmt.Sprint(err), "relative path") != 2 {
			t.Errorf("%s: %v", subject, err)
		}
	}
}

func TestMessageListIsBounded(t *testing.T) {
	text := "message " + strings.Repeat("N", 1000) + " {" + numbered("message M%d_%d {}", 100) + "}"
	encoder, err := registryOf(t, "PROTOBUF", text).Encoder(t.Context(), Choice{ID: "1"})
	if err != nil {
		t.Fatal(err)
	}
	if size := len(strings.Join(encoder.Messages(), "")); size == 0 || size > sampleBytesMax {
		t.Errorf("%d bytes of names", size)
	}
}
