package schemas

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

func serve(t *testing.T, respond func(path string) string) *Registry {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, respond(r.URL.Path)) }))
	t.Cleanup(server.Close)
	registry, err := New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	return registry
}

func registryOf(t *testing.T, kind, text string) *Registry {
	return serve(t, func(string) string { return schema(kind, text) })
}

// decoded returns the JSON or the error.
func decoded(t *testing.T, registry *Registry, data []byte) string {
	text, _, err := (&Decoder{Registry: registry, lookups: 1, deadline: farFuture}).Decode(t.Context(), data)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func TestRecordsOfConfluentSerializers(t *testing.T) {
	var fixture struct {
		Responses map[string]json.RawMessage
		Records   []struct {
			JSON, Message string
			Header, Data  []byte
		}
	}
	text, err := os.ReadFile("testdata/confluent.json")
	if err = errors.Join(err, json.Unmarshal(text, &fixture)); err != nil || len(fixture.Records) == 0 {
		t.Fatal("no records:", err)
	}
	registry := serve(t, func(path string) string { return string(fixture.Responses[path]) })
	for _, r := range fixture.Records {
		data, ok := Frame(r.Header, r.Data)
		if got := decoded(t, registry, data); !ok || got != r.JSON {
			t.Errorf("got %s, want %s", got, r.JSON)
		}
		text, choice, err := registry.Editable(t.Context(), data)
		if err != nil || string(text) != r.JSON || choice.Message != r.Message {
			t.Fatalf("%s is editable as %s, %v: %v", r.JSON, text, choice, err)
		}
		choice.ID = strings.ReplaceAll(choice.ID, "-", "")
		encoder, err := registry.Encoder(t.Context(), choice)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := encoder.Encode(t.Context(), text, r.Header); got == nil || !bytes.Equal(got, bytes.ReplaceAll(r.Data, []byte(`: 9007199254740993, "street": `), []byte(`:9007199254740993,"street":`))) {
			t.Errorf("%s: encoded as %x, want %x: %v", text, got, r.Data, err)
		}
		if _, err := encoder.Encode(t.Context(), text, bytes.Repeat([]byte{1}, guidFrameBytes)); err == nil {
			t.Errorf("%s was encoded under another schema's header", text)
		}
		sample, _ := encoder.Sample()
		if _, err := encoder.Encode(t.Context(), sample, r.Header); err != nil {
			t.Errorf("sample %s: %v", sample, err)
		}
	}
}

func TestProtobufDialect(t *testing.T) {
	const (
		proto3   = `syntax = "proto3"; package shop; `
		refund   = `message Refund { string payer = 1; string payee = 2; } message Count { int32 n = 1; } }`
		implicit = proto3 + `message Order { map<string, string> tags = 1; ` + refund
		explicit = proto3 + `message Order { repeated .shop.Order.TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; string value = 2; } ` + refund
		pair     = "\x0a\x01a\x12\x01b"
		parties  = `{"payer":"a","payee":"b"}`
	)
	imports := ""
	for name := range strings.FieldsSeq("calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month phone_number postal_address quaternion timeofday") {
		imports += `import "google/type/` + name + `.proto";`
	}
	for name := range strings.FieldsSeq("any api descriptor duration empty field_mask source_context struct timestamp type wrappers") {
		imports += `import "google/protobuf/` + name + `.proto";`
	}
	long, _ := proto.Marshal(&descriptorpb.FileDescriptorProto{MessageType: []*descriptorpb.DescriptorProto{{Name: new(strings.Repeat("N", 20_000)), Field: make([]*descriptorpb.FieldDescriptorProto, 1000)}}})
	for name, c := range map[string]struct{ schema, data, want string }{
		"Java skips a map":         {implicit, "\x04\x00\x00" + pair, parties},
		"Java's second message":    {implicit, "\x04\x00\x02\x08\x05", `{"n":5}`},
		"Go counts a map":          {implicit, "\x04\x00\x02" + pair, parties},
		"Go's last message":        {implicit, "\x04\x00\x04", `{"n":0}`},
		"written entry counts":     {explicit, "\x04\x00\x02", `{"payer":"","payee":"","@warning":"read as shop.Order.Refund, but it may be shop.Order.Count`},
		"normalized indexes":       {explicit, "\x04\x00\x00" + pair, parties},
		"written entry is a map":   {explicit, "\x00\x0a\x06" + pair, `{"tags":{"a":"b"}}`},
		"irregular entry":          {strings.ReplaceAll(explicit, "TagsEntry", "Pair"), "\x00\x0a\x06" + pair, `{"tags":[{"key":"a","value":"b"}]}`},
		"deprecated indexes":       {proto3 + `message A {} message B { bool b = 1; }`, "\x01\x01", `{"b":false}`},
		"option without import":    {proto3 + `message A { int32 size = 1 [(confluent.field_meta) = { params: [{ key: "connect.type", value: "int16" }] }]; }`, "\x00\x08\x05", `{"size":5}`},
		"removed and odd options":  {proto3 + "option php_generic_services = true; message A { option (x).y = 1; int32 n = 1 [(doc) = \"\\d\\\\\n\\\"\"]; } // it's", "\x00", `{"n":0}`},
		"built-in imports":         {proto3 + imports + `message A { google.type.Month m = 1; }`, "\x00\x08\x05", `{"m":"MAY"}`},
		"Confluent's imports":      {proto3 + `import "confluent/types/decimal.proto"; import "confluent/type/variant.proto"; message A { confluent.type.Decimal d = 1; }`, "\x00\x0a\x05\x0a\x01\x05\x18\x02", `{"d":0.05}`},
		"field named like a type":  {proto3 + `message A { B B = 1; int32 a_b = 2; int32 aB = 3; } message B {}`, "\x00\x0a\x00", `{"B":{},"a_b":0,"aB":0}`},
		"proto2":                   {`message A { required bool b = 1; optional E e = 2 [default = Y]; enum E { X = 1; Y = 2; } optional group G = 3 { optional int32 n = 1; } }`, "\x00\x08\x00\x1b\x08\x01\x1c", `{"b":false,"G":{"n":1}}`},
		"editions":                 {`edition = "2023"; message A { int32 a = 1; int32 b = 2 [features.field_presence = IMPLICIT]; }`, "\x00", `{"b":0}`},
		"import cycle":             {`import "schema-1.proto";`, "\x00", "imports itself"},
		"redefined built-in type":  {`package confluent.type; message Decimal {}`, "\x00", "cannot apply"},
		"long names in descriptor": {base64.StdEncoding.EncodeToString(long), "\x00", errSchemaTooLarge.Error()},
	} {
		if got := decoded(t, registryOf(t, "PROTOBUF", c.schema), framed(1, c.data)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestUnboundedDecoderTellsOutagesFromBadData(t *testing.T) {
	registry, _ := startRegistry(t)
	decoder := Decoder{Registry: registry, Unbounded: true, lookups: lookupsMax, output: totalBytesMax}
	for id, want := range map[uint32]error{5: nil, 9: ErrUnavailable, 10: ErrNotFound} {
		if _, _, err := decoder.Decode(t.Context(), framed(id, "{}")); !errors.Is(err, want) {
			t.Errorf("schema %d: got %v, want %v", id, err, want)
		}
	}
}
