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
