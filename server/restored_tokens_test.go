package server

import (
	"math"
	"strings"
	"testing"

	"ringlog/meta"
)

func TestOlderMetadataDiskRevokesTokens(t *testing.T) {
	const dirs = "log.dirs=a,b"
	newMovingNode(t, dirs)
	s := start(t, disksConfig(t, dirs))
	token := meta.Token{ID: strings.Repeat("a", meta.TokenIDBytes), ExpiresMillis: math.MaxInt64 / 2, MaxMillis: math.MaxInt64 / 2}
	mustSucceed(t, s.broker.AlterTokens(t.Context(), meta.CreateToken{Token: token}))
	stop(t, s)
	advanceAsOlderRelease(t, "b") // leaves a in place, as a rollback does
	mustSucceed(t, AcceptDiskCopies("a"))
	s = start(t, disksConfig(t, dirs))
	if s.broker.Image().Access().Token(token.ID) != nil {
		t.Error("the token is still valid")
	}
	if hasRestoredMetadata("a") {
		t.Error("the next startup would revoke new tokens")
	}
}
