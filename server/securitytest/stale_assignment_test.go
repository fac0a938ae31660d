package securitytest

import (
	"context"
	"errors"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/meta"
)

// The denied topic is in neither a subscription nor a target: the member that was to take it over has left.
func TestGroupDescriptionHidesADeniedTopicThatIsOnlyStillAssigned(t *testing.T) {
	t.Parallel()
	v := startTwoViews(t, "group.consumer.assignment.interval.ms=0")
	v.grant(rights{group: meta.OpDescribe, topic: meta.OpDescribe})
	v.prepare(v.request(kmsg.FindCoordinator, 3))
	describe := v.request(kmsg.ConsumerGroupDescribe, 0)
	join := func(member, regex, state string) {
		heartbeat := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: name, MemberID: member, RebalanceTimeoutMillis: fiveMinutes,
			SubscribedTopicRegex: &regex, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
		check(devcluster.Await(v.ctx, state, func(context.Context) error {
			heartbeat.MemberEpoch, heartbeat.Topics = v.prepare(heartbeat).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch, nil
			if text := responseText(v.asAdmin, describe); !regexp.MustCompile(state).MatchString(text) {
				return errors.New(text)
			}
			return nil
		}))
	}
	join("holder", "[a-z]+", `"Assignment":.*"secret".*"TargetAssignment"`)
	join("successor", "s.*t", `"successor".*"TargetAssignment":[^U]*"secret"`)
	v.prepare(&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: name, MemberID: "successor", MemberEpoch: -1})
	v.expect(describe, `"ErrorCode":29`, "!"+either(hiddenName, v.hiddenID))
}
