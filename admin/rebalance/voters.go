package rebalance

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// Voters returns the voters of the metadata quorum.
func (c *Cluster) Voters(ctx context.Context) (voters []int32, err error) {
	q, err := c.quorum(ctx)
	return q.voters, err
}

func (c *Cluster) quorum(ctx context.Context) (q quorum, err error) {
	via, err := c.brokerOtherThan(ctx, -1)
	if err != nil {
		return q, err
	}
	asked := kmsg.DescribeQuorumRequestTopic{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}
	request := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{asked}}
	request.UnknownTags.Set(adminwire.RolesTag, []byte{1})
	response, err := request.RequestWith(ctx, via)
	if err != nil {
		return q, err
	}
	q.Roles = adminwire.ReadRoles(response.UnknownTags.Each)
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			for _, voter := range p.CurrentVoters {
				q.voters = append(q.voters, voter.ReplicaID)
			}
			for _, learner := range p.Observers {
				q.learners = append(q.learners, learner.ReplicaID)
			}
		}
	}
	return q, responseError(response.ErrorCode, response.ErrorMessage)
}

// ChangeVoters adds voters and removes others, in that order while the quorum has room.
func (c *Cluster) ChangeVoters(ctx context.Context, add, remove []int32) error {
	q, err := c.quorum(ctx)
	if err == nil {
		err = c.checkVoters(ctx, q, add, remove)
	}
	for size := len(q.voters); err == nil && len(add)+len(remove) > 0; {
		if len(remove) == 0 || len(add) > 0 && size < meta.VotersMax {
			err, add, size = c.setVoter(ctx, add[0], true), add[1:], size+1
		} else {
			err, remove, size = c.setVoter(ctx, remove[0], false), remove[1:], size-1
		}
	}
	return err
}

// checkVoters rejects a change up front that the cluster would reject halfway.
func (c *Cluster) checkVoters(ctx context.Context, q quorum, add, remove []int32) error {
	brokers, err := c.brokers(ctx)
	voters, up := q.voters, q.up(brokers)
	switch after := append(except(voters, remove...), add...); {
	case err != nil:
		return err
	case len(except(remove, voters...)) > 0:
		return fmt.Errorf("cannot remove %v: the voters are %v", except(remove, voters...), voters)
	case !slices.Equal(except(add, voters...), add):
		return fmt.Errorf("cannot add %v: the voters are already %v", add, voters)
	case !slices.Equal(except(add, q.BrokersOnly...), add):
		return fmt.Errorf("cannot add %v: nodes %v have process.roles=broker; restart a node with broker,controller to let it vote", add, q.BrokersOnly)
	case len(except(add, up...)) > 0:
		return fmt.Errorf("cannot add %v: the running nodes are %v", except(add, up...), up)
	case len(after) > meta.VotersMax:
		return fmt.Errorf("a quorum has at most %d voters", meta.VotersMax)
	case len(voters) == 1 && len(after) == 2:
		return fmt.Errorf("two voters are less available than one: add %v together with another broker", add)
	default:
		return checkMajority(after, up)
	}
}

// checkRemoval rejects a decommission that would fail at its last step, after all the copying.
func (c *Cluster) checkRemoval(ctx context.Context, brokers []broker, ids []int32) error {
	if len(ids) == 0 {
		return nil
	}
	q, err := c.quorum(ctx)
	if err != nil {
		return err
	}
	return q.checkRemoval(brokers, ids)
}

func checkMajority(voters, up []int32) error {
	if 2*len(except(voters, up...)) >= len(voters) {
		return fmt.Errorf("the quorum would be lost: the voters would be %v, and the running nodes are %v", voters, up)
	}
	return nil
}

func running(brokers []broker) (ids []int32) {
	for _, b := range brokers {
		if !b.Down {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func (c *Cluster) setVoter(ctx context.Context, id int32, voter bool) error {
	via, err := c.brokerOtherThan(ctx, id)
	if err != nil {
		return err
	}
	if voter {
		response, err := (&kmsg.AddRaftVoterRequest{VoterID: id, AckWhenCommitted: true}).RequestWith(ctx, via)
		if err != nil {
			return err
		}
		return responseError(response.ErrorCode, response.ErrorMessage)
	}
	response, err := (&kmsg.RemoveRaftVoterRequest{VoterID: id}).RequestWith(ctx, via)
	if err != nil {
		return err
	}
	return responseError(response.ErrorCode, response.ErrorMessage)
}
