package server

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/meta"
	"ringlog/server/internal/nodedir"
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
	if (&findings{dir: "a"}).metadataIsCopy() {
		t.Error("the next startup would revoke new tokens")
	}
}

func TestOlderMetadataDiskNeedsItsMarker(t *testing.T) {
	const dirs = "log.dirs=a,b"
	newMovingNode(t, dirs)
	advanceAsOlderRelease(t, "b")
	mustSucceed(t, AcceptDiskCopies("a"))
	mustSucceed(t, os.MkdirAll(filepath.Join("a", nodedir.Restored, "obstacle"), 0o755))
	if _, err := Start(t.Context(), disksConfig(t, dirs)); err == nil || !strings.Contains(err.Error(), "cannot record that the metadata disk") {
		t.Fatalf("startup without a durable marker: %v", err)
	}
}

func TestMoveOfCopiedMetadataKeepsEvidenceThatItIsOutdated(t *testing.T) {
	const dirs = "log.dirs=a"
	newMovingNode(t, dirs)
	s := start(t, disksConfig(t, dirs))
	token := meta.Token{ID: strings.Repeat("a", meta.TokenIDBytes), ExpiresMillis: math.MaxInt64 / 2, MaxMillis: math.MaxInt64 / 2}
	mustSucceed(t, s.broker.AlterTokens(t.Context(), meta.CreateToken{Token: token}))
	stop(t, s)
	mustSucceed(t, os.CopyFS("copy", os.DirFS("a")))
	mustSucceed(t, nodedir.ReplaceFile("copy", nodedir.Restored, ""))
	if start(t, disksConfig(t, "log.dirs=copy metadata.log.dir=m")).broker.Image().Access().Token(token.ID) != nil {
		t.Error("the token is still valid")
	}
}
