package cluster

import (
	"encoding/json"
	"testing"
	"time"

	"ringlog/meta"
)

func TestTokenQuestionFixture(t *testing.T) {
	var got tokenQuestion
	if err := json.Unmarshal([]byte(`{"Digest":"e3b0","Confirmed":true,"Uptime":5,"Pending":true}`), &got); err != nil || got != (tokenQuestion{"e3b0", true, 5, true}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestTokenWitness(t *testing.T) {
	n := registeredNode(t)
	n.options.Stored = meta.NewImage()
	expect := func(state string, q tokenQuestion, want bool) {
		if got, _ := n.serveTokens(t.Context(), q); got != want {
			t.Errorf("%s: %t", state, got)
		}
	}
	same := tokenQuestion{Digest: tokensDigest(n.image())}
	expect("original", same, true)
	expect("other tokens", tokenQuestion{}, false)
	expect("just started", tokenQuestion{Digest: same.Digest, Confirmed: true}, false)
	expect("joined empty after the copy started", tokenQuestion{Digest: same.Digest, Uptime: time.Hour}, false)
	n.options.Restored = true
	expect("copy", same, false)
	expect("pending", tokenQuestion{Pending: true}, true)
	n.AcceptTokens()
	expect("no longer pending", tokenQuestion{Pending: true}, false)
	expect("verified copy", same, true)
}
