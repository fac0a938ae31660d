package peer

import (
	"encoding/json"
	"testing"
)

func TestUncheckedLogsFixture(t *testing.T) {
	for text, want := range map[string]bool{`{"Version":1,"NodeID":2}`: false, `{"Version":1,"NodeID":2,"UncheckedLogs":true}`: true} {
		var got hello
		if err := json.Unmarshal([]byte(text), &got); err != nil || got.UncheckedLogs != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}

func TestProtectionsFixture(t *testing.T) {
	var got hello
	if err := json.Unmarshal([]byte(`{"Version":1,"Protections":"clients.sasl:2"}`), &got); err != nil || got.Protections != "clients.sasl:2" {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestRecordedFixture(t *testing.T) {
	const text = `{"Version":1,"Recorded":{"DirectoryID":[7,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"Protections":"peer.tls:2","Address":"a:1"}}`
	var got hello
	if err := json.Unmarshal([]byte(text), &got); err != nil || got.Recorded != (Recorded{[16]byte{7}, "peer.tls:2", "a:1"}) {
		t.Errorf("%+v, %v", got, err)
	}
}
