package securitytest

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/meta"
	"ringlog/test/kit/ringlogtest"
)

// assignmentByRegex joins the group with a subscription to every topic, and returns the first assignment that has any.
func (f *fixture) assignmentByRegex(user string) (topics [][16]byte) {
	conn := must(f.dial(f.sasl, f.as(user)))
	request := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: name, MemberID: user, RebalanceTimeoutMillis: fiveMinutes,
		SubscribedTopicRegex: new("[a-z]+"), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
	check(devcluster.Await(f.ctx, "an assignment", func(context.Context) error {
		responseText(conn, f.request(kmsg.FindCoordinator, 3))
		r := must(ringlogtest.Exchange[*kmsg.ConsumerGroupHeartbeatResponse](conn, request))
		if request.MemberEpoch = r.MemberEpoch; r.Assignment == nil || len(r.Assignment.Topics) == 0 {
			return errors.Join(errors.New("nothing is assigned"), kerr.ErrorForCode(r.ErrorCode))
		}
		for _, t := range r.Assignment.Topics {
			topics = append(topics, t.TopicID)
		}
		return nil
	}))
	return topics
}

func TestRegexAssignmentHidesDeniedTopics(t *testing.T) {
	t.Parallel()
	f := start(t)
	must(kadm.NewClient(f.admin).CreateTopic(f.ctx, 1, 1, nil, "secret"))
	f.grant(rights{group: meta.OpRead, topic: meta.OpRead})
	if topics := f.assignmentByRegex("alice"); len(topics) != 1 || topics[0] != f.topicID {
		t.Errorf("assigned topics %x, want only %x", topics, f.topicID)
	}
}
