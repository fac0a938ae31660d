package topicadmin

import (
	"errors"
	"testing"

	"ringlog/broker/brokertest"
	"ringlog/meta"
)

func TestPasswordChangeDoesNotUndoAConcurrentDeletion(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	alter := func(credential meta.Credential) {
		t.Helper()
		if err := b.AlterAccess(t.Context(), meta.AlterAccess{Credentials: []meta.Credential{credential}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, planned := range []bool{false, true} {
		alter(meta.Credential{User: "alice", Mechanism: 1, Iterations: 4096, StoredKey: "old"})
		_, err := Client{Broker: b}.SetPassword(t.Context(), PasswordChange{
			Credentials: []meta.Credential{{User: "alice", Mechanism: 1, Iterations: 4096, StoredKey: "new"}},
			MustExist:   true, PlannedRotation: planned,
			IsCurrent: func(meta.Credential) bool {
				alter(meta.Credential{User: "alice", Mechanism: 1})
				return false
			},
		})
		if exists := b.Image().Access().HasUser("User:alice"); exists || !errors.Is(err, meta.ErrUnknownUser) {
			t.Errorf("planned rotation %t: the user exists %t, and the change has returned %v", planned, exists, err)
		}
	}
}
