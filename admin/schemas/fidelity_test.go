package schemas

import (
	"bytes"
	"strings"
	"testing"
)

// checkResend checks a record's JSON, and that it encodes to the same bytes unless it has a warning.
func checkResend(t *testing.T, registry *Registry, payload, want string) {
	t.Helper()
	data := framed(1, payload)
	if got := decoded(t, registry, data); !strings.HasPrefix(got, want) {
		t.Errorf("%q: got %s, want %s", payload, got, want)
	}
	text, choice, err := registry.Editable(t.Context(), data)
	if (err != nil) != strings.Contains(want, "@warning") {
		t.Errorf("editing %q: %v", payload, err)
	}
	if err != nil {
		return
	}
	encoder, err := registry.Encoder(t.Context(), choice)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := encoder.Encode(t.Context(), text, nil); !bytes.Equal(got, data) {
		t.Errorf("%s: encoded as %q, want %q: %v", text, got, data, err)
	}
}

func TestMessagesNestedAfterMaps(t *testing.T) {
	registry := registryOf(t, "PROTOBUF", `message Order { map<string, string> tags = 1;
		message Paid { optional string payer = 1; optional int32 cents = 2; map<string, Paid> parts = 3; message Card { oneof id { string token = 1; } } }
		message Refunded { optional string payee = 1; }
		message Closed { optional string reason = 1; required bool final = 2; } }`)
	for payload, want := range map[string]string{
		"\x04\x00\x02\x0a\x01a":         `{"payee":"a","@warning":"read as Order.Refunded, but it may be Order.Paid`,
		"\x04\x00\x02\x0a\x01a\x10\x05": `{"payer":"a","cents":5,"parts":{}}`,
		"\x04\x00\x04\x0a\x01a":         `{"payee":"a"}`,
		"\x04\x00\x04\x10\x00":          `{"final":false}`,
		"\x06\x00\x00\x00\x0a\x00":      `{"token":""}`,
		"\x06\x00\x02\x02\x0a\x00":      `{"token":""}`,
		"\x00\x48\x01":                  `{"tags":{},"@warning":"the record has data`,
	} {
		checkResend(t, registry, payload, want)
	}
	for _, message := range []string{"Order.Paid@00", "Order@0008", "Order@00x", "Order@"} {
		if _, err := registry.Encoder(t.Context(), Choice{ID: "1", Message: message}); err == nil {
			t.Errorf("%s was accepted", message)
		}
	}
}

func TestDebeziumEnvelopes(t *testing.T) {
	checkResend(t, registryOf(t, "", `{"type":"record","name":"Envelope","namespace":"db.public.orders","connect.version":2,"fields":[
		{"name":"before","default":null,"type":["null",{"type":"record","name":"Value","fields":[
			{"name":"id","default":0,"type":[{"type":"int","connect.default":0},"null"]},
			{"name":"total","type":{"type":"bytes","scale":2,"precision":64,"connect.parameters":{"scale":"2"},"logicalType":"decimal"}},
			{"name":"rate","type":{"type":"record","name":"VariableScaleDecimal","namespace":"io.debezium.data","fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}}]}]},
		{"name":"after","default":null,"type":["null","Value"]}, {"name":"ts_ns","default":null,"type":["null","long"]}]}`),
		"\x00\x02\x00\x0e\x04\x00\x96\x02\x02\x0f\x02"+long(1700000000123456789),
		`{"before":null,"after":{"id":7,"total":1.50,"rate":{"scale":1,"value":"0f"}},"ts_ns":1700000000123456789}`)
	checkResend(t, registryOf(t, "PROTOBUF", `syntax = "proto3"; package db.public.orders; import "confluent/type/decimal.proto"; import "google/protobuf/wrappers.proto";
		message Envelope { Value before = 1; Value after = 2; block transaction = 3; message block { string id = 1; }
			message Value { confluent.type.Decimal total = 1 [(confluent.field_meta) = { params: [{ value: "2", key: "scale" }] }]; google.protobuf.Int64Value n = 2; } }`),
		"\x00\x12\x0c\x0a\x08\x0a\x02\x00\x96\x10\x03\x18\x02\x12\x00", `{"after":{"total":1.50,"n":"0"}}`)
}

func TestAvroBranchesAndDefaults(t *testing.T) {
	for _, c := range []struct{ field, input, want string }{
		{`["bytes","string"]`, `{"f":"CAFE"}`, "\x02\x08CAFE"},
		{`["double","string"]`, `{"f":"NaN"}`, "\x02\x06NaN"},
		{`["float","double"]`, `{"f":0.1}`, "\x02\x9a\x99\x99\x99\x99\x99\xb9\x3f"},
		{`["bytes","string"],"default":"a"`, `{}`, "\x00\x02a"},
		{`"float","default":3.14159265359`, `{}`, "\xdb\x0f\x49\x40"},
	} {
		encoder, err := registryOf(t, "", `{"type":"record","name":"R","fields":[{"name":"f","type":`+c.field+`}]}`).Encoder(t.Context(), Choice{ID: "1"})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := encoder.Encode(t.Context(), []byte(c.input), nil); !bytes.Equal(got, framed(1, c.want)) {
			t.Errorf("%s %s: got %q, %v", c.field, c.input, got, err)
		}
	}
}
