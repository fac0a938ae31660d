package topicadmin

import (
	"errors"
	"log/slog"
	"testing"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/frontend/security"
	"ringlog/meta"
)

// onWrite runs when an audit entry is written, which is between the authorization and the change.
type onWrite func()

func (f onWrite) Write(line []byte) (int, error) {
	f()
	return len(line), nil
}

func TestDeletionByIDSparesATopicThatTookTheName(t *testing.T) {
	b, _ := brokertest.Start(t, brokertest.NewEngine(), brokertest.Options{})
	authority, _ := security.Settings{}.NewAuthority()
	authority.Image = b.Image
	listener, err := security.Settings{}.NewListener(authority, slog.Default(), "PLAINTEXT", "TEST")
	if err != nil {
		t.Fatal(err)
	}
	client := Client{Broker: b, Security: listener.NewHTTPSession("127.0.0.1:1", nil), Deletion: true}
	original := brokertest.CreateTopic(t, b, "t", 1, nil)
	var successor *meta.Topic
	authority.Audit = &security.Audit{Logger: slog.New(slog.NewTextHandler(onWrite(func() {
		if _, err := b.DeleteTopics(t.Context(), []meta.TopicID{original.ID}); err != nil {
			t.Fatal(err)
		}
		successor = brokertest.CreateTopic(t, b, "t", 1, nil)
	}), nil))}

	topics := []broker.DeletedTopic{{ID: original.ID}}
	client.Delete(t.Context(), topics)
	if _, exists := b.Image().TopicByID(successor.ID); !exists || topics[0].ID != original.ID || !errors.Is(topics[0].Err, meta.ErrUnknownTopic) {
		t.Errorf("the successor exists: %t; result %+v", exists, topics[0])
	}
}
