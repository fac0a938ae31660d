package main

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/server/servertest"
)

// afterResponse runs an action when a client has read a number of responses.
type afterResponse struct {
	left   atomic.Int32
	action func()
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (a *afterResponse) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.ApiVersions.Int16() && a.left.Add(-1) == 0 {
		a.action()
	}
}

// Each listing runs once for each of its requests, after which a topic, a group and a queue are deleted.
func TestListingsSkipWhatIsDeletedMeanwhile(t *testing.T) {
	t.Parallel()
	listings := map[string]func(context.Context, *kgo.Client, *kadm.Client) error{
		"queue list": func(ctx context.Context, client *kgo.Client, admin *kadm.Client) error {
			_, err := describeQueues(ctx, client, admin, nil)
			return err
		},
		"lag": func(ctx context.Context, client *kgo.Client, admin *kadm.Client) error {
			_, err := (&lagSampler{client: client, admin: admin}).sample(ctx)
			return err
		},
		"group describe": func(ctx context.Context, client *kgo.Client, admin *kadm.Client) error {
			app := &application{environment: environment{errorOutput: io.Discard}}
			_, err := app.describeGroups(ctx, &lagSampler{client: client, admin: admin})
			return err
		},
		"topic describe": func(ctx context.Context, client *kgo.Client, admin *kadm.Client) error {
			_, err := describeTopics(ctx, client, admin, nil, false)
			return err
		},
	}
	for name, list := range listings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSettingsSite(t, servertest.Options{})
			for step, deleted := int32(1), true; deleted; step++ {
				s.do("topic create orders")
				s.do("group reset billing --topic orders --to start --execute")
				s.do("queue reset mailer --topic orders --to start --execute")
				hook := &afterResponse{action: func() {
					for _, line := range []string{"group delete billing mailer", "topic delete orders"} {
						if _, complaint, code := s.execute(t, nil, strings.Fields(line)...); code != exitOK {
							t.Errorf("%s: %s", line, complaint)
						}
					}
				}}
				hook.left.Store(step)
				client, err := kgo.NewClient(kgo.SeedBrokers(s.KafkaAddrs()...), kgo.WithHooks(hook), kgo.DisableClientMetrics(),
					kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return time.Millisecond }))
				if err != nil {
					t.Fatal(err)
				}
				if err := list(t.Context(), client, kadm.NewClient(client)); err != nil {
					t.Errorf("with a deletion after response %d: %v", step, err)
				}
				client.Close()
				deleted = hook.left.Load() <= 0
			}
			if _, _, code := s.execute(t, nil, strings.Fields(strings.Replace(name, "list", "describe", 1)+" absent")...); code != exitNotFound {
				t.Errorf("exit code %d for a name that does not exist", code)
			}
		})
	}
}
