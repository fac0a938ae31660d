package topicadmin

import (
	"errors"
	"testing"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/meta"
)

func storeCredential(t *testing.T, b *broker.Broker, credential meta.Credential) {
	t.Helper()
	if err := b.AlterAccess(t.Context(), meta.AlterAccess{Credentials: []meta.Credential{credential}}); err != nil {
		t.Fatal(err)
	}
}

// changePasswordDuring gives alice a new password, and commits another credential of hers while that is being planned.
func changePasswordDuring(t *testing.T, b *broker.Broker, concurrent meta.Credential, planned bool) error {
	storeCredential(t, b, meta.Credential{User: "alice", Mechanism: 1, Iterations: 4096, StoredKey: "old"})
	_, err := Client{Broker: b}.SetPassword(t.Context(), PasswordChange{
		Credentials: []meta.Credential{{User: "alice", Mechanism: 1, Iterations: 4096, StoredKey: "new"}},
		MustExist:   true, PlannedRotation: planned,
		IsCurrent: func(meta.Credential) bool {
			storeCredential(t, b, concurrent)
			return false
		},
	})
	return err
}

func TestPasswordChangeDoesNotUndoAConcurrentDeletion(t *testing.T) {
	for _, level := range []meta.FeatureLevel{meta.FeatureEndedLogins.Level() - 1, meta.LevelMax} {
		controller := brokertest.NewController()
		if _, err := controller.Propose(t.Context(), meta.RaiseLevel{Level: level}); err != nil {
			t.Fatal(err)
		}
		b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{Controller: controller})
		for _, planned := range []bool{false, true} {
			err := changePasswordDuring(t, b, meta.Credential{User: "alice", Mechanism: 1}, planned)
			if exists := b.Image().Access().HasUser("User:alice"); exists || !errors.Is(err, meta.ErrUnknownUser) {
				t.Errorf("level %d, planned rotation %t: the user exists %t, and the change has returned %v", level, planned, exists, err)
			}
		}
	}
}

func TestPasswordChangeReportsACredentialThatItHasMissed(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	err := changePasswordDuring(t, b, meta.Credential{User: "alice", Mechanism: 2, Iterations: 4096, StoredKey: "old"}, false)
	if stored, _ := b.Image().Access().Credential("alice", 1); stored.StoredKey != "new" || !errors.Is(err, ErrMissedCredential) {
		t.Errorf("the credential was changed %t, and the change has returned %v", stored.StoredKey == "new", err)
	}
}
