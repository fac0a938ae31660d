package broker

import (
	"context"
	"errors"
	"testing"
	"time"

	"ringlog/meta"
)

// refusingController fails every proposal, which shows that one was made.
type refusingController struct{ Controller }

func (refusingController) Propose(context.Context, meta.Command) (meta.Result, error) {
	return nil, errors.New("refused")
}

func separateRoles(t *testing.T, controllers, brokers int32) *meta.Image {
	commands := []meta.Command{meta.FormatCluster{ClusterID: "c"}}
	for id := range controllers + brokers {
		commands = append(commands, meta.JoinCluster{ID: id, PeerAddress: "peer:1"})
		if id == 0 {
			commands = append(commands, meta.RaiseLevel{Level: meta.LevelFloor})
		}
		if id < controllers {
			commands = append(commands, meta.SetRole{ID: id, Role: meta.RoleController}, meta.StartController{ID: id})
		} else {
			commands = append(commands, meta.StartBroker{ID: id, Host: "host", Port: 1})
		}
	}
	image := meta.NewImage()
	for _, command := range commands {
		var err error
		if image, _, _, err = meta.Apply(image, image.Index+1, command); err != nil {
			t.Fatal(err)
		}
	}
	return image
}

func TestInternalTopicWaitsForBrokers(t *testing.T) {
	for _, c := range []struct {
		name                 string
		controllers, brokers int32
		setting              string
		late, waits          bool
	}{
		{name: "first broker", controllers: 3, brokers: 1, waits: true},
		{name: "second broker", controllers: 3, brokers: 2, waits: true},
		{name: "all brokers", controllers: 3, brokers: 3},
		{name: "no more brokers came", controllers: 3, brokers: 1, late: true},
		{name: "one controller", controllers: 1, brokers: 1},
		{name: "chosen for the topic", controllers: 3, brokers: 1, setting: "offsets.topic.replication.factor"},
		{name: "chosen for all topics", controllers: 3, brokers: 1, setting: "default.replication.factor"},
	} {
		settings := map[string]string{}
		if c.setting != "" {
			settings[c.setting] = "1"
		}
		defaults, err := meta.NewDefaults(settings)
		if err != nil {
			t.Fatal(err)
		}
		b := &Broker{began: time.Now(), options: Options{Defaults: defaults, Controller: refusingController{}, ReplicationFactorDerived: settings["default.replication.factor"] == ""}}
		if c.late {
			b.began = b.began.Add(-brokersGrace)
		}
		b.initNode()
		b.reconciler.topics.Publish(separateRoles(t, c.controllers, c.brokers), defaults)
		if _, err := b.createInternalTopic(t.Context(), meta.OffsetsTopic); errors.Is(err, ErrControlPlane) == c.waits {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}
