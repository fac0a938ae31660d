package extensiontest

import (
	"strings"
	"testing"
)

func TestWildcardOriginCannotUseAStoredLogin(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL+"http-allowed-origins=*,https://app.example")
	const body, other = `[{"value":1}]`, "Origin: https://other.example"
	login, denied := basic("admin", password), failure(403, "denied")
	for _, simple := range []string{"", "application/x-www-form-urlencoded", "Text/Plain; application/json", "multipart/form-data"} {
		f.expect(denied, produce, body, other, login, "Content-Type: "+simple)
		f.expect(denied, "POST /v1/topics", `{"name":"u"}`, "Origin: null", login, "Content-Type: "+simple)
	}
	f.expect(denied, produce, body, other, "Cookie: proxy=1", "Authorization: Bearer added-by-a-proxy")
	f.expect(denied, produce, body, login, "Host: localhost", "Origin: http://localhost", "Sec-Fetch-Site: cross-site") // another scheme
	f.expect(`200 {"topics":[]}`, "GET /v1/topics", "", other, login)
	f.expect("200", produce, body, other, login, "Content-Type: application/json")
	f.expect("200", produce, body, "Origin: https://app.example", login)
	const form = "Content-Type: application/x-www-form-urlencoded"
	f.expect("200", produce, body, login, form)                                       // curl
	f.expect("200", produce, body, login, form, other, "Sec-Fetch-Site: same-origin") // a proxy has replaced Host
	f.expect(denied, produce, body, login, form, other, "Sec-Fetch-Site: same-site")
	f.expect(denied, queue+"fetch", "", login, other)

	const asked = "authorization,traceparent,x-request-id"
	header := f.expect("204", "OPTIONS /v1/topics/t/records", "", other, "Access-Control-Request-Headers: "+asked)
	if header.Get("Access-Control-Allow-Headers") != asked || header.Get("Access-Control-Allow-Credentials") != "" {
		t.Errorf("preflight: %v", header)
	}
}

func TestTextResponsesSurviveLineReaders(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.expect("200", produce, "[{\"value\":\"Zoë\u0085\u2028\u2029\"}]")
	f.expect(`200 {"records":[{"offset":0,"key":null,"value":"Zoë\u0085\u2028\u2029"`, consume, "")
	for request, accept := range map[string]string{consume: "*/*", consume + "?offset=0": "application/x-ndjson", "GET /v1/topics/t/partitions/0/tail": "*/*", "GET /v2": "*/*"} {
		response := f.open(request, nil, "Accept: "+accept)
		if check(response.Body.Close()); !strings.HasSuffix(response.Header.Get("Content-Type"), "; charset=utf-8") {
			t.Errorf("%s: Content-Type is %s", request, response.Header.Get("Content-Type"))
		}
	}
}
