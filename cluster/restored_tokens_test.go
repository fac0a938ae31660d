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
	same := tokenQuestion{Digest: tokensDigest(n.image()), Voters: voterIncarnations(n.image())}
	expect("original", same, true)
	expect("other tokens", tokenQuestion{Voters: same.Voters}, false)
	expect("replaced voter", tokenQuestion{Digest: same.Digest, Voters: map[int32]uint32{n.id(): same.Voters[n.id()] + 1}}, false)
	n.options.Restored = true
	expect("copy", same, false)
	unanimous := tokenQuestion{Digest: same.Digest, Voters: same.Voters, Unanimous: true}
	expect("copy, asked with all voters", unanimous, true)
	expect("copy with other tokens", tokenQuestion{Voters: same.Voters, Unanimous: true}, false)
	n.options.Outdated = true
	expect("outdated copy", unanimous, false)
	n.AcceptTokens()
	expect("verified copy", same, true)
}
