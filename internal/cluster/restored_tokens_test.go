package cluster

import (
	"encoding/json"
	"testing"
)

func TestTokenQuestionFixture(t *testing.T) {
	var got tokenQuestion
	if err := json.Unmarshal([]byte(`{"Digest":"e3b0","Confirmed":true}`), &got); err != nil || got != (tokenQuestion{"e3b0", true}) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestTokenWitness(t *testing.T) {
	n := registeredNode(t)
	expect := func(state string, q tokenQuestion, want bool) {
		if got, _ := n.serveTokens(t.Context(), q); got != want {
			t.Errorf("%s: %t", state, got)
		}
	}
	same := tokenQuestion{Digest: tokensDigest(n.image())}
	expect("original", same, true)
	expect("other tokens", tokenQuestion{}, false)
	expect("just started", tokenQuestion{Digest: same.Digest, Confirmed: true}, false)
	n.options.Restored = true
	expect("copy", same, false)
	n.AcceptTokens()
	expect("verified copy", same, true)
}
