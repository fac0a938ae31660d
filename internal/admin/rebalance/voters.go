package rebalance

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// Voters returns the voters of the metadata quorum.
func (c *Cluster) Voters(ctx context.Context) (voters []int32, err error) {
	via, err := c.brokerOtherThan(ctx, -1)
	if err != nil {
		return nil, err
	}
	quorum := kmsg.DescribeQuorumRequestTopic{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}
	response, err := (&kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{quorum}}).RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			for _, voter := range p.CurrentVoters {
				voters = append(voters, voter.ReplicaID)
			}
		}
	}
	return voters, responseError(response.ErrorCode, response.ErrorMessage)
}

// ChangeVoters adds voters and removes others, in that order while the quorum has room.
func (c *Cluster) ChangeVoters(ctx context.Context, add, remove []int32) error {
	voters, err := c.Voters(ctx)
	if err == nil {
		err = c.checkVoters(ctx, voters, add, remove)
	}
	for size := len(voters); err == nil && len(add)+len(remove) > 0; {
		if len(remove) == 0 || len(add) > 0 && size < meta.VotersMax {
			err, add, size = c.setVoter(ctx, add[0], true), add[1:], size+1
		} else {
			err, remove, size = c.setVoter(ctx, remove[0], false), remove[1:], size-1
		}
	}
	return err
}

// checkVoters rejects a change up front that the cluster would reject halfway.
func (c *Cluster) checkVoters(ctx context.Context, voters, add, remove []int32) error {
	brokers, err := c.brokers(ctx)
	up := running(brokers)
	switch after := append(except(voters, remove...), add...); {
	case err != nil:
		return err
	case len(except(remove, voters...)) > 0:
		return fmt.Errorf("cannot remove %v: the voters are %v", except(remove, voters...), voters)
	case !slices.Equal(except(add, voters...), add):
		return fmt.Errorf("cannot add %v: the voters are already %v", add, voters)
	case len(except(add, up...)) > 0:
		return fmt.Errorf("cannot add %v: the running brokers are %v", except(add, up...), up)
	case len(after) > meta.VotersMax:
		return fmt.Errorf("a quorum has at most %d voters", meta.VotersMax)
	case len(voters) == 1 && len(after) == 2:
		return fmt.Errorf("two voters are less available than one: add %v together with another broker", add)
	default:
		return checkMajority(after, up)
	}
}

// checkRemoval rejects a decommission that would fail at its last step, after all the copying.
func (c *Cluster) checkRemoval(ctx context.Context, brokers []Broker, ids []int32) error {
	if len(ids) == 0 {
		return nil
	}
	voters, err := c.Voters(ctx)
	if err != nil {
		return err
	}
	after := except(voters, ids...)
	for _, b := range brokers {
		if len(after) < len(voters) && !b.Down && !b.Cordoned && !slices.Contains(voters, b.ID) {
			after = append(after, b.ID) // it inherits the vote
		}
	}
	return checkMajority(after, running(brokers))
}

func checkMajority(voters, up []int32) error {
	if 2*len(except(voters, up...)) >= len(voters) {
		return fmt.Errorf("the quorum would be lost: the voters would be %v, and the running brokers are %v", voters, up)
	}
	return nil
}

func running(brokers []Broker) (ids []int32) {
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
