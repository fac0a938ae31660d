package cluster

import (
	"encoding/json"
	"testing"
)

func TestTokenQuestionFixture(t *testing.T) {
	var got tokenQuestion
	if err := json.Unmarshal([]byte(`{"Digest":"e3b0","Voters":{"1":2}}`), &got); err != nil || got.Digest != "e3b0" || got.Voters[1] != 2 {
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
	same := tokenQuestion{tokensDigest(n.image()), voterIncarnations(n.image())}
	expect("original", same, true)
	expect("other tokens", tokenQuestion{Voters: same.Voters}, false)
	expect("replaced voter", tokenQuestion{same.Digest, map[int32]uint32{n.id(): same.Voters[n.id()] + 1}}, false)
	n.options.Restored = true
	expect("copy", same, false)
	n.AcceptTokens()
	expect("verified copy", same, true)
}
