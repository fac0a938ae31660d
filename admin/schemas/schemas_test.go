package schemas

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const order = `{"type":"record","name":"Order","namespace":"shop","fields":[
	{"name":"id","type":"long"}, {"name":"note","type":["null","string"]}, {"name":"state","type":"State"},
	{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
	{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
	{"name":"tags","type":{"type":"map","values":{"type":"array","items":"boolean"}}}, {"name":"weight","type":"float"}]}`

var farFuture = time.Now().AddDate(1, 0, 0)

var documents = map[string]string{
	"/schemas/ids/1":                   schema("", order, "shop.State"),
	"/subjects/shop.State/versions/3":  schema("", `{"type":"enum","name":"shop.State","symbols":["NEW","PAID"]}`),
	"/schemas/ids/2":                   schema("", `{"type":"array","items":"null"}`),
	"/schemas/ids/3":                   schema("", `{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`),
	"/schemas/ids/4":                   schema("PROTOBUF", `syntax = "proto3"; import "money.proto"; import "google/protobuf/any.proto"; import "confluent/meta.proto"; message A { A a = 1; google.protobuf.Any any = 2; } message B { message C { int64 order_id = 1 [(confluent.field_meta).doc = "id"]; Money price = 2; } }`, "money.proto"),
	"/subjects/money.proto/versions/3": schema("PROTOBUF", `syntax = "proto3"; message Money { string currency = 1; }`),
	"/schemas/ids/5":                   schema("JSON", `{}`),
	"/schemas/ids/6":                   schema("PROTOBUF", `syntax = "proto3"; import "schemas_test.go";`),
	"/schemas/ids/7":                   schema("", `"`+strings.Repeat("x", schemaBytesMax)+`"`),
	"/schemas/ids/8":                   schema("PROTOBUF", `syntax = "proto3"; enum E { `+strings.Repeat("N", 2000)+` = 0; } message A { repeated E e = 1; }`),
}

func schema(kind, text string, references ...string) string {
	var list []string
	for _, name := range references {
		list = append(list, fmt.Sprintf(`{"name":%q,"subject":%[1]q,"version":3}`, name))
	}
	return fmt.Sprintf(`{"schemaType":%q,"schema":%q,"references":[%s]}`, kind, text, strings.Join(list, ","))
}

func startRegistry(t testing.TB) (*Registry, *atomic.Int64) {
	requests := new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		switch user, password, _ := r.BasicAuth(); {
		case user != "reader" || password != "secret":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/schemas/ids/9":
			http.Redirect(w, r, "/schemas/ids/5", http.StatusFound)
		case documents[r.URL.Path] == "":
			w.WriteHeader(http.StatusNotFound)
		default:
			fmt.Fprint(w, documents[r.URL.Path])
		}
	}))
	t.Cleanup(server.Close)
	registry, err := New(strings.Replace(server.URL, "//", "//reader:secret@", 1))
	if err != nil {
		t.Fatal(err)
	}
	return registry, requests
}

func framed(id uint32, parts ...string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, id), strings.Join(parts, "")...)
}

func long(value int64) string { return string(binary.AppendVarint(nil, value)) }

var validOrder = framed(1, long(9007199254740993), "\x02\x06<b>", "\x02", "\x04\xfb\x2e", long(1700000000123), "\x01\x0c\x02k\x04\x01\x00\x00\x00", "\x00\x00\xc0\x3f")

func TestDecode(t *testing.T) {
	registry, _ := startRegistry(t)
	var nested []byte
	for range 2 * depthMax {
		nested = append(binary.AppendUvarint([]byte{0x0a}, uint64(len(nested))), nested...)
	}
	for _, c := range []struct {
		data []byte
		want string
	}{
		{validOrder, `avro {"id":9007199254740993,"note":"<b>","state":"PAID","price":-12.34,"at":"2023-11-14T22:13:20.123Z","tags":{"k":[true,false]},"weight":1.5}`},
		{validOrder[:len(validOrder)-1], errTruncated.Error()},
		{append(bytes.Clone(validOrder), 0), "goes on after"},
		{framed(1, "\x00\x04"), "out of range"},
		{framed(2, long(1<<60)), errTooLarge.Error()},
		{framed(3), errTooLarge.Error()},
		{framed(4, "\x04\x02\x00", "\x08\x81\x80\x80\x80\x80\x80\x80\x10\x12\x05\x0a\x03EUR"), `protobuf {"order_id":"9007199254740993","price":{"currency":"EUR"}}`},
		{framed(4, "\x00", "\x0a\x00"), `protobuf {"a":{}}`},
		{framed(4, "\x00", "\x12\x09\x0a\x03x/A\x12\x02\x0a\x00"), `protobuf {"any":{"@type":"x/A"`},
		{framed(4, "\x02\x08"), "names no message"},
		{framed(4), "names no message"},
		{framed(4, "\x00", string(nested)), "recursion"},
		{framed(5, `{"n": 9007199254740993}`), `json {"n":9007199254740993}`},
		{framed(6, "\x00"), "does not exist"},
		{framed(7), "too large"},
		{framed(8, "\x00\x0a\x80\x08", strings.Repeat("\x00", 1024)), errTooLarge.Error()},
		{framed(9, "{}"), "status 302"},
		{framed(10), "status 404"},
		{framed(5, strings.Repeat(" ", RecordBytesMax)), "not decoded"},
	} {
		// The far deadline keeps a busy machine from timing out the lookup.
		decoder := Decoder{Registry: registry, lookups: 1, deadline: farFuture}
		text, format, err := decoder.Decode(t.Context(), c.data)
		if got := fmt.Sprintf("%s %s %v", format, text, err); !strings.Contains(got, c.want) {
			t.Errorf("%.40q: got %.300s, want %s", c.data, got, c.want)
		}
	}
}

func TestLookupsAndCacheAreBounded(t *testing.T) {
	registry, requests := startRegistry(t)
	decoder := Decoder{Registry: registry, lookups: 1, deadline: farFuture}
	for id := range uint32(100) {
		_, _, _ = decoder.Decode(t.Context(), framed(5, "{}"))
		_, _, _ = decoder.Decode(t.Context(), framed(1000+id))
	}
	if got := requests.Load(); got != lookupsMax-1 {
		t.Errorf("%d requests, want %d", got, lookupsMax-1)
	}
	for id := range uint32(2000) {
		registry.store(schemaKey{id: id % 1500}, new(entry))
	}
	if registry.cacheBytes != cacheBytesMax || len(registry.cache) != cacheBytesMax/entryBytesMin {
		t.Errorf("%d entries of %d bytes", len(registry.cache), registry.cacheBytes)
	}
}

func TestInvalidAddressIsRejectedWithoutItsPassword(t *testing.T) {
	for _, address := range []string{"registry:8081", "ftp://u:hunter2@h", "http://u:hunter2@h:x", "http://a,b", "http://u:12/hunter2@h"} {
		if _, err := New(address); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func FuzzAvro(f *testing.F) {
	f.Add(order, validOrder[frameBytes:])
	f.Add(`["null",{"type":"fixed","name":"F","size":-1},{"type":"map","values":"F"}]`, []byte{2, 0})
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		root, err := compileAvro([]source{{text: `{"type":"enum","name":"shop.State","symbols":["NEW","PAID"]}`}, {text: text}})
		if err != nil {
			return
		}
		if out, err := root.decode(data); err == nil && !json.Valid(out) {
			t.Errorf("invalid JSON: %s", out)
		}
	})
}

func TestProtobufSchemasAreBoundedBeforeCompiling(t *testing.T) {
	registry, _ := startRegistry(t)
	var fields strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&fields, "bool f%d = %[1]d;", i+1)
	}
	name := strings.Repeat("N", 20_000)
	for text, want := range map[string]error{
		"message A {" + fields.String() + "}": nil,
		"// " + name + "\n/* " + name + ` */ option go_package = "\"` + name + `"; message A {` + fields.String() + "}": nil,
		"message " + name + " {" + fields.String() + "}":                                                                errSchemaTooLarge,
		`/* " */ option go_package = '//\\'; message ` + name + " {" + fields.String() + "}":                            errSchemaTooLarge,
		"option (a) = " + strings.Repeat("{a:", 100) + "1" + strings.Repeat("}", 100) + ";":                             errSchemaTooLarge,
		"option (a)" + strings.Repeat(".a", 100) + " = 1;":                                                              errSchemaTooLarge,
	} {
		if err := registry.loadProtobuf(t.Context(), []source{{"a.proto", `syntax = "proto3"; ` + text}}, new(entry)); !errors.Is(err, want) {
			t.Errorf("%.40q: %v, want %v", text, err, want)
		}
	}
	registry.compiling <- struct{}{}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := registry.loadProtobuf(ended, []source{{"a.proto", `syntax = "proto3";`}}, new(entry)); err == nil {
		t.Error("two schemas were compiled at a time")
	}
}

func TestOneRequestDecodesABoundedAmount(t *testing.T) {
	registry, _ := startRegistry(t)
	decoder, total := Decoder{Registry: registry, lookups: 1, deadline: farFuture}, 0
	for range 25 {
		text, _, _ := decoder.Decode(t.Context(), framed(2, long(200_000), long(0)))
		total += len(text)
	}
	if total < totalBytesMax || total > totalBytesMax+outputBytesMax {
		t.Errorf("%d bytes of output", total)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := (&Decoder{Registry: registry}).Decode(ended, framed(2, long(0))); err == nil {
		t.Error("a record was decoded after its request had ended")
	}
}

func TestOneRecordIsDecodedAtATime(t *testing.T) {
	r := &Registry{}
	r.cache = map[schemaKey]*entry{{id: 1}: {format: "protobuf", decode: func(data []byte) ([]byte, error) {
		if r.decoding.TryLock() {
			return nil, errors.New("another decoder could start")
		}
		return data, nil
	}}}
	if text, _, err := (&Decoder{Registry: r}).Decode(t.Context(), []byte{0, 0, 0, 0, 1, '7'}); err != nil || string(text) != "7" {
		t.Errorf("got %q, %v", text, err)
	}
}
