package meta

import (
	"reflect"
	"testing"
)

func TestAccessSectionFormat(t *testing.T) {
	const stored = "\x01\x02\x01t\x01\x06User:a\x01*\x03\x01" + "\x00" + "\x01\x01a\x01\x80\x40\x01s\x01k\x01v" +
		"\x01\x01a\x01\x00\x00\x01q\x80\x80\x80\x80\x80\x80\x80\x80\x40" + "\x01d\x00"
	want := &Access{
		ACLs:        []ACL{{ACLPattern{ACLTopic, "t", true}, "User:a", "*", OpRead, true}},
		Credentials: []Credential{{"a", 1, 4096, "s", "k", "v"}},
		Quotas:      []Quota{{QuotaEntity{User: "a", ClientID: QuotaDefault}, "q", 2}},
		DecoyKey:    "d",
	}
	want.indexACLs()
	image, d, e := NewImage(), &decoder{data: []byte(stored)}, new(encoder)
	if decodeAccess(d, image); d.finish() != nil || !reflect.DeepEqual(image.Access(), want) {
		t.Fatalf("decoded %+v: %v", image.Access(), d.err)
	}
	if encodeAccess(e, image); string(e.dst) != stored {
		t.Errorf("encoded %q", e.dst)
	}
}
