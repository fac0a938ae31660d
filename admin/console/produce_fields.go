package console

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"ringlog/admin/recordline"
	"ringlog/admin/schemas"
	"ringlog/admin/search"
	"ringlog/record"
	"ringlog/record/recordjson"
)

// draftPart is a key or value: its bytes, or JSON if a schema is chosen. The zero value is null.
type draftPart struct {
	name   string
	data   []byte
	schema schemas.Choice
	// unedited says that data is that of a resent record which the form shows as JSON.
	unedited bool
}

// readPart reads the fields of a key or value. Browsers send every line break of a text area as CRLF, so the
// encoding says which one is meant.
func readPart(form url.Values, name string) (p draftPart, err error) {
	field := func(suffix string) string { return strings.TrimSpace(form.Get(name + suffix)) }
	text := form.Get(name)
	lines := strings.ReplaceAll(text, "\r\n", "\n")
	p = draftPart{name: name, data: []byte(lines)}
	encoding := cmp.Or(field("-encoding"), strings.TrimSpace(form.Get("encoding")))
	if field("-encoding") == "" && field("-subject")+field("-schema-id") != "" {
		encoding = "subject"
	}
	if field("-encoding") == "" && encoding != "subject" && field("-version")+field("-message") != "" {
		return p, invalid("%[1]s-version and %[1]s-message need %[1]s-subject or %[1]s-schema-id", name)
	}
	switch encoding {
	case "lines":
	case "", "raw":
		p.data = []byte(text)
	case "crlf":
		p.data = []byte(strings.ReplaceAll(lines, "\n", "\r\n"))
	case "hex":
		if p.data, err = hex.AppendDecode([]byte{}, []byte(strings.Join(strings.Fields(text), ""))); err != nil {
			err = invalid("the %s is not hexadecimal", name)
		}
	case "subject":
		if p.schema = (schemas.Choice{Subject: field("-subject"), Version: field("-version"), ID: field("-schema-id"), Message: field("-message")}); p.schema.Subject+p.schema.ID == "" {
			err = invalid("choose a subject for the %s", name)
		}
	case "original":
		original, malformed := base64.RawURLEncoding.DecodeString(field("-original"))
		if p.unedited = malformed == nil && field("-digest") == editDigest(lines, original); p.unedited {
			p.data = original
		} else if p.schema = (schemas.Choice{ID: field("-original-id"), Message: field("-original-message")}); p.schema.ID == "" {
			err = invalid("the %s has no original schema", name)
		}
	default:
		err = invalid("encoding must be raw, lines, crlf, hex, subject or original")
	}
	return p, err
}

// editDigest ties a text to the bytes that it was decoded from. Encoding it again could reorder fields.
func editDigest(text string, original []byte) string {
	return fmt.Sprintf("%.16x%.16x", sha256.Sum256([]byte(text)), sha256.Sum256(original))
}

// survivesForm reports whether a text area returns data unchanged, given that CRLF is read as LF.
func survivesForm(data []byte) bool {
	return utf8.Valid(data) && !bytes.ContainsFunc(data, func(r rune) bool {
		return unicode.IsControl(r) && r != '\n' && r != '\t' || unicode.Is(unicode.Bidi_Control, r)
	})
}

func (r *request) draftHeaders() (headers []record.Header, err error) {
	switch r.text("headers-encoding") {
	case "", "lines":
		return parseHeaderLines(strings.Join(r.form["headers"], "\n"))
	case "json":
		text := cmp.Or(r.text("headers"), "[]")
		if !json.Valid([]byte(text)) {
			return nil, invalid(`the headers are not JSON such as [{"name": "a", "value": "b"}]`)
		}
		line, err := recordjson.NewScanner([]byte(`{"value":null,"headers":`+text+"}"), recordjson.Limits{}).Record()
		if err != nil {
			return nil, invalid("headers: %v", err)
		}
		return line.Headers, nil
	}
	return nil, invalid("headers-encoding must be lines or json")
}

func parseHeaderLines(text string) (headers []record.Header, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		name, value, found := recordline.CutHeader(line)
		if !found {
			return nil, invalid("headers: %.60q is not name=value", line)
		}
		headers = append(headers, record.Header{Key: []byte(strings.TrimSpace(name)), Value: []byte(strings.TrimSpace(value))})
	}
	return headers, nil
}

// headersAsLines fails for headers that draftHeaders would not read back exactly.
func headersAsLines(headers []record.Header) (text string, ok bool) {
	plain := func(data []byte, reserved string) bool {
		return data != nil && survivesForm(data) && !bytes.ContainsAny(data, reserved) && len(bytes.TrimSpace(data)) == len(data)
	}
	var lines []string
	for _, h := range headers {
		if !plain(h.Key, recordline.HeaderSeparators+"\n") || !plain(h.Value, "\n") {
			return "", false
		}
		lines = append(lines, string(h.Key)+"="+string(h.Value))
	}
	return strings.Join(lines, "\n"), true
}

func headersAsJSON(headers []record.Header) string {
	var lines []string
	for _, h := range headers {
		object := inputObject{}
		object.set("name", append([]byte{}, h.Key...))
		object.set("value", h.Value)
		lines = append(lines, string(plainJSON(object)))
	}
	return "[" + strings.Join(lines, ",\n ") + "]"
}

// schemaHeader returns the header that names the schema of the key or the value, or nil.
func schemaHeader(headers []record.Header, part string) []byte {
	if part == "key" {
		return search.Record{Headers: headers}.SchemaHeader(search.KeyPart)
	}
	return search.Record{Headers: headers}.SchemaHeader(search.ValuePart)
}

// inputObject is a record or a header for ringlog produce --input json.
type inputObject map[string]json.RawMessage

func (o inputObject) set(name string, data []byte) {
	switch {
	case data == nil:
		o[name] = nil
	case survivesForm(data):
		o[name] = plainJSON(string(data))
	default:
		delete(o, name)
		o[name+"_base64"] = plainJSON(data)
	}
}

func plainJSON[T string | []byte | inputObject](value T) []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // an inputObject holds only valid JSON
	return bytes.TrimSpace(out.Bytes())
}
