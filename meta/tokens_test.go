package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

func testToken(n int, owner string) Token {
	return Token{ID: fmt.Sprintf("%022d", n), Digest: "digest", Owner: owner, Requester: "User:r", Renewers: []string{"User:n"},
		OwnerAlias: "User:a", OwnerDeniedAs: []string{"User:d"}, IssuedMillis: 1, ExpiresMillis: 20, MaxMillis: 30}
}

func TestTokensFixture(t *testing.T) {
	token, text := testToken(1, "User:o"), ""
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"})
	for _, command := range []Command{CreateToken{Token: token}, SetTokenExpiry{token.ID, 10, 15}, RemoveExpiredTokens{22}} {
		frame := AppendCommand(nil, command)
		if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
			t.Errorf("%T is read as %+v: %v", command, decoded, err)
		}
		image, text = applyAll(t, image, command), text+fmt.Sprintf("%x\n", frame)
	}
	var section encoder
	encodeTokens(&section, image)
	if want, err := os.ReadFile("testdata/tokens-8.hex"); err != nil || fmt.Sprintf("%s%x\n", text, section.dst) != string(want) {
		t.Errorf("the stored format changed (%v):\n%s%x", err, text, section.dst)
	}
	token.ExpiresMillis = 25
	if decoded, err := DecodeImage(AppendImage(nil, image)); err != nil || !reflect.DeepEqual(decoded.Access().Tokens, []*Token{&token}) {
		t.Errorf("the snapshot lost the token: %v", err)
	}
}

func TestTokenLimits(t *testing.T) {
	image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"})
	var tokens []*Token
	for n := range tokensMax {
		tokens = append(tokens, new(testToken(n, "User:o")))
	}
	for i, c := range []struct {
		existing int
		command  CreateToken
		want     error
	}{
		{1, CreateToken{Token: *tokens[0]}, ErrInvalidRequest},
		{0, CreateToken{*tokens[0], true}, ErrTokenRequester},
		{0, CreateToken{Token: testToken(-1, strings.Repeat("x", tokenNameBytesMax))}, ErrInvalidRequest},
		{tokensPerOwnerMax - 1, CreateToken{Token: testToken(-1, "User:o")}, nil},
		{tokensPerOwnerMax, CreateToken{Token: testToken(-1, "User:o")}, ErrTokenLimit},
		{tokensMax - 1, CreateToken{Token: testToken(-1, "User:p")}, nil},
		{tokensMax, CreateToken{Token: testToken(-1, "User:p")}, ErrTokenLimit},
	} {
		image.setTokens(tokens[:c.existing])
		if _, _, _, err := Apply(image, image.Index+1, c.command); !errors.Is(err, c.want) {
			t.Errorf("case %d: %v, want %v", i, err, c.want)
		}
	}
	w := NewWithdrawal(image.Access(), &Access{})
	w.ACLs, w.Credentials = make([]byte, withdrawnBytesMax), make([]byte, withdrawnBytesMax)
	if text, _ := json.Marshal(w); len(w.Tokens) != tokensMax || len(text) > WithdrawalBytesMax {
		t.Errorf("the largest withdrawal has %d tokens in %d bytes", len(w.Tokens), len(text))
	}
}

func TestTokensEndWithTheLastCredential(t *testing.T) {
	for user, want := range map[string]int{"o": 0, "r": 0, "n": 1} {
		set := func(mechanism int8, iterations int32) Command {
			return AlterAccess{Credentials: []Credential{{User: user, Mechanism: mechanism, Iterations: iterations}}}
		}
		image := applyAll(t, NewImage(), FormatCluster{ClusterID: "c"}, CreateToken{Token: testToken(1, "User:o")}, set(1, 1), set(2, 1), set(1, 0))
		if before, after := len(image.Access().Tokens), len(applyAll(t, image, set(2, 0)).Access().Tokens); before != 1 || after != want {
			t.Errorf("%d tokens before and %d after deleting %s", before, after, user)
		}
	}
}

func TestRecoveryRevokesTokens(t *testing.T) {
	h := historyOfNode1(t)
	h.Image.setTokens([]*Token{new(testToken(1, "User:o"))})
	if hasTokens(recoverStored(t, h, testRecovery)) {
		t.Error("a token survived")
	}
}

func TestRemovalOfExpiredTokensIsNoRevision(t *testing.T) {
	token := testToken(1, "User:o")
	backup := applyAll(t, revisedCluster(t), CreateToken{Token: token})
	if swept := applyAll(t, backup, RemoveExpiredTokens{token.ExpiresMillis}); hasTokens(swept) || backup.LacksChangesOf(swept) {
		t.Error("the periodic removal conflicts with a backup")
	}
	if !backup.LacksChangesOf(applyAll(t, backup, SetTokenExpiry{token.ID, 10, -1})) {
		t.Error("a revocation does not conflict with a backup")
	}
}
