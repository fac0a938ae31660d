package console

import (
	"net/url"
	"testing"

	"ringlog/record"
)

func TestHeaderNameEndsAtFirstSeparator(t *testing.T) {
	const typed = "signature:c2lnbmVkIQ=="
	r := &request{form: url.Values{"headers": {typed}, "header": {typed}}}
	headers, err := r.draftHeaders()
	if err != nil || len(headers) != 1 || string(headers[0].Key) != "signature" || string(headers[0].Value) != "c2lnbmVkIQ==" {
		t.Errorf("produce: %q, %v", headers, err)
	}
	terms, err := new(Console).parseTerms(r)
	if err != nil || string(terms.HeaderName) != "signature" {
		t.Errorf("search: %q, %v", terms.HeaderName, err)
	}
	if text, ok := headersAsLines([]record.Header{{Key: []byte("app:id"), Value: []byte("7")}}); ok {
		t.Errorf("a resend would change the name in %q", text)
	}
}
