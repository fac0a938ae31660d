package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOnlyTheCLIChangesTwoMechanismsAtOnce(t *testing.T) {
	sha256 := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: "alice", Mechanism: 1, Iterations: 4096, Salt: make([]byte, 24), SaltedPassword: make([]byte, 32)}
	sha512 := sha256
	sha512.Mechanism, sha512.SaltedPassword = 2, make([]byte, 64)
	change := func(clientID string, upsertions ...kmsg.AlterUserSCRAMCredentialsRequestUpsertion) userChange {
		return (&call{clientID: clientID}).userChanges(&kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: upsertions})["alice"]
	}
	if got := change("ringlog-cli", sha256, sha512); got.err != nil || len(got.credentials) != 2 {
		t.Errorf("got %d credentials and %v, want both", len(got.credentials), got.err)
	}
	for _, got := range []userChange{change("ringlog-cli", sha256, sha256), change("other", sha256, sha512)} {
		if !errors.Is(got.err, errDuplicateUser) {
			t.Errorf("got %v, want a duplicate", got.err)
		}
	}
}
