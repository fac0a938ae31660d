package consoletest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/schemas"
)

// produceRegistry serves five schemas with the ids 1 to 5, and the first also by any GUID.
func produceRegistry(t *testing.T) string {
	const order = `{"type":"record","name":"Order","fields":[{"name":"state","type":"string"}`
	mux, versions := http.NewServeMux(), map[string][]int{}
	serve := func(path string, body any) {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(body) })
	}
	var subjects []string
	for _, v := range []schemas.Version{
		{ID: 2, Subject: "orders-value", Version: 2, Schema: order + `,{"name":"total","type":"int"}]}`},
		{ID: 1, Subject: "orders-value", Version: 1, Schema: order + "]}"},
		{ID: 3, Subject: "orders-key", Version: 1, Type: "JSON", Schema: `{"type":"string"}`},
		{ID: 4, Subject: "shop.Order", Version: 1, Type: "PROTOBUF", Schema: "syntax = \"proto3\";\nmessage Order {\n  map<string, string> tags = 1;\n" +
			"  message Refund {\n    string payer = 1 [(confluent.field_meta).doc = '<img src=x>'];\n    string payee = 2;\n    bool done = 3;\n  }\n}"},
		{ID: 5, Subject: "payroll-value", Version: 1, Schema: `"long"`},
	} {
		if versions[v.Subject] = append(versions[v.Subject], v.Version); len(versions[v.Subject]) == 1 {
			subjects = append(subjects, v.Subject)
			serve("/subjects/"+v.Subject+"/versions/latest", v)
		}
		serve(fmt.Sprint("/subjects/", v.Subject, "/versions/", v.Version), v)
		if serve(fmt.Sprint("/schemas/ids/", v.ID), v); v.ID == 1 {
			serve("/schemas/guids/", v)
		}
	}
	for subject, list := range versions {
		serve("/subjects/"+subject+"/versions", list)
	}
	serve("/subjects", subjects)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// produceSite has the topic orders, whose records the test reads one by one.
type produceSite struct {
	*single
	b *browser
}

func startProduceSite(t *testing.T, b *browser, start func(testing.TB, ...string) *single) produceSite {
	registry := produceRegistry(t)
	s := start(t, "schema-registry="+registry)
	s.environment = append(s.environment, "SCHEMA_REGISTRY_URL="+registry)
	_, err := s.admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
	must(t, err)
	s.kafka.AddConsumeTopics("orders")
	return produceSite{s, b}
}

func (s produceSite) expectStored(want kgo.Record) {
	s.t.Helper()
	describe := func(r *kgo.Record) string {
		return fmt.Sprintf("%#v %#v %s", r.Key, r.Value, quoted(append([]kgo.RecordHeader{}, r.Headers...)))
	}
	fetches := s.kafka.PollRecords(s.t.Context(), 1)
	must(s.t, fetches.Err())
	if got := describe(fetches.Records()[0]); got != describe(&want) {
		s.t.Errorf("stored %.900s, want %.900s", got, describe(&want))
	}
}

// submit checks that the command, once it contains a text, and the form store the same record.
func (s produceSite) submit(text string, want kgo.Record) {
	s.t.Helper()
	s.shell(s.b.command(text))
	s.expectStored(want)
	s.b.click("Produce")
	s.b.expect("The record was produced")
	s.expectStored(want)
}

func (s produceSite) edit(r kgo.Record) {
	r.Topic = "orders"
	must(s.t, s.kafka.ProduceSync(s.t.Context(), &r).FirstErr())
	s.expectStored(r)
	s.b.visit(s.ui(fmt.Sprint("produce?topic=orders&resend=0:", r.Offset)), "A copy of orders")
}

func TestProduceWithSchemasAndResend(t *testing.T) {
	b := startBrowser(t)
	b.tolerated = "status of 40"
	open := startProduceSite(t, b, startStandalone)
	open.checkSchemas()
	open.checkResend()
	startProduceSite(t, b, startSecured).checkACLs()
}

func (s produceSite) checkSchemas() {
	b := s.b
	b.visit(s.ui("schemas"), "4 subjects", "protobuf")
	b.click("orders-value")
	b.expect("id 2", `"total": 0`)
	b.click("Version 1")
	b.click("Produce")
	b.command(`{"state":""}`) // the sample
	b.fill("key", `"it's"`, "key-encoding", "subject", "value", `{"state": "a", "total": 1}`)
	b.click("Produce")
	b.expect("The value does not fit its schema: total: unknown field")
	b.fill("value-version", "2")
	s.submit("--value-version 2", kgo.Record{Key: []byte("\x00\x00\x00\x00\x03\"it's\""), Value: []byte("\x00\x00\x00\x00\x02\x02a\x02")})

	b.visit(s.ui("schema?subject=shop.Order&message=Order.Refund"), "<img src=x>", `"payee": ""`)
	b.click("Produce")
	b.fill("topic", "orders", "value", `{"payer": "a"}`)
	s.submit(`"payer":"a"`, kgo.Record{Value: []byte("\x00\x00\x00\x00\x04\x04\x00\x00\x0a\x01a")})
	b.expect(`"payer": "a"`, `"done": false`)
}

func (s produceSite) checkResend() {
	const refund = "\x00\x00\x00\x00\x04\x04\x00\x00"
	reordered := []byte(refund + "\x12\x01b\x0a\x01a")
	headers := []kgo.RecordHeader{{Key: "a=b", Value: []byte("\x00\xff")}, {Key: "null"}, {Key: "", Value: []byte{}}, {Key: "\xff", Value: []byte(strings.Repeat(" long", 100))}}
	for range 70 {
		headers = append(headers, kgo.RecordHeader{Key: "again", Value: []byte("1")})
	}
	for _, r := range []kgo.Record{
		{Key: []byte{}, Headers: headers},
		{Value: []byte{}, Headers: headers[4:6]},
		{Key: []byte("\n a\n"), Value: []byte("\r\n</textarea>\\n\r\n")},
		{Key: []byte("a\r\nb\n"), Value: reordered},
	} {
		s.edit(r)
		s.submit("orders", r)
	}

	// The key has a field that its schema lacks, and the value's schema is named by a header.
	r := kgo.Record{Key: []byte(refund + "\x48\x01"), Value: []byte("\x02a"), Headers: []kgo.RecordHeader{{Key: schemas.ValueHeader, Value: []byte("\x010123456789abcdef")}}}
	s.edit(r)
	s.b.expect("Not shown as JSON")
	s.b.fill("value", `{"state": "paid"}`)
	r.Value = []byte("\x08paid")
	s.submit("paid", r)
	s.b.expect(`"state": "paid"`)
	s.b.visit(s.ui("records?topic=orders&value=state%22:%22paid"), `"state": "paid"`)
	if found := s.shell(`ringlog consume orders --until end --schema-registry "$SCHEMA_REGISTRY_URL" --filter 'value.state == "paid"'`); strings.Count(found, `{"state":"paid"}`) != 2 {
		s.t.Errorf("consume found %s", found)
	}
	s.b.visit(s.ui("produce?topic=orders&resend=0:999"))
	s.b.await("!!document.querySelector('[role=alert]')")
}

func (s produceSite) checkACLs() {
	for user, operations := range map[string][]kadm.ACLOperation{"editor": {kadm.OpRead, kadm.OpWrite}, "writer": {kadm.OpWrite}, "reader": {kadm.OpRead}} {
		s.addUser(user)
		created, err := s.admin.CreateACLs(s.t.Context(), kadm.NewACLs().Allow("User:"+user).Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Operations(operations...))
		must(s.t, err)
		must(s.t, created[0].Err)
	}
	s.b.logIn(s.ui(""), "editor")
	s.b.visit(s.ui("schemas"), "2 subjects", "orders-value")
	s.edit(kgo.Record{Value: []byte("\x00\x00\x00\x00\x01\x02a")})
	s.b.fill("value", `{"state": "paid"}`)
	s.submit("paid", kgo.Record{Value: []byte("\x00\x00\x00\x00\x01\x08paid")})
	must(s.t, s.kafka.ProduceSync(s.t.Context(), &kgo.Record{Topic: "orders", Headers: make([]kgo.RecordHeader, 17_000)}).FirstErr())
	for _, c := range []struct{ user, method, page, want string }{
		{"editor", "GET", "schema?subject=payroll-value", "403"},
		{"editor", "GET", "schema?subject=shop.Order", "403"},
		{"editor", "GET", "schema?subject=orders-value&version=../../payroll-value/versions/1", "400"},
		{"editor", "POST", "produce?topic=orders&value=1&value-subject=payroll-value", "403"},
		{"editor", "GET", "produce?topic=orders&resend=0:3", "400"},
		{"editor", "GET", "produce?topic=orders&resend=0:4", "404"},
		{"writer", "GET", "produce?topic=orders&resend=0:0", "403"},
		{"writer", "POST", "produce?topic=orders&value=x&value-schema-id=5", "403"},
		{"reader", "POST", "produce?topic=orders&value=x&value-encoding=original&value-original-id=5", "403"},
		{"writer", "POST", "produce?topic=orders&key=%22k%22&key-subject=orders-key", "<nil>"},
		{"admin", "GET", "schema?subject=payroll-value", "<nil>"},
	} {
		request, err := http.NewRequest(c.method, "http://"+s.AdminAddress+"/v1/console/"+c.page, nil)
		must(s.t, err)
		request.SetBasicAuth(c.user, testPassword)
		if _, err := body(http.DefaultClient.Do(request)); !strings.HasPrefix(fmt.Sprint(err), c.want) {
			s.t.Errorf("%v: %v", c, err)
		}
	}
}
