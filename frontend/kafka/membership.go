package kafka

// UnregisterBroker (key 64, KIP-631), UnregisterController (key 94), AddRaftVoter (key 80) and RemoveRaftVoter (key 81, both KIP-853).
//
// Every node is already a member of the quorum, so listeners are ignored and the directory id is optional.
// Adding a voter twice, or removing a learner, succeeds.

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

var errUnknownController = errors.New("kafka: no controller has this id")

func unregisterBroker(ctx context.Context, c *call, request *kmsg.UnregisterBrokerRequest, response *kmsg.UnregisterBrokerResponse) {
	response.ErrorCode, response.ErrorMessage = c.answerTo(c.session.protocol.broker.Unregister(ctx, request.BrokerID))
}

// unregisterController removes a dedicated controller. As in Kafka, it never removes a broker or changes the voters.
func unregisterController(ctx context.Context, c *call, request *kmsg.UnregisterControllerRequest, response *kmsg.UnregisterControllerResponse) {
	b, id := c.session.protocol.broker, request.ControllerID
	image := b.Image()
	var err error
	switch m, found := image.Member(id); {
	case !image.Clustered() && id == b.NodeID():
		err = meta.ErrNotClustered
	case !found || m.Role == meta.RoleBroker:
		err = fmt.Errorf("%w: %d", errUnknownController, id)
	case m.Role == meta.RoleCombined:
		err = fmt.Errorf("%w: node %d is also a broker; use ringlog cluster decommission", errInvalidRequest, id)
	case m.Voter || m.Nominated:
		err = fmt.Errorf("%w: controller %d is a voter; use ringlog cluster voters remove first", errInvalidRequest, id)
	default:
		err = b.Unregister(ctx, id)
	}
	response.ErrorCode, response.ErrorMessage = c.answerTo(err)
}

func addRaftVoter(ctx context.Context, c *call, request *kmsg.AddRaftVoterRequest, response *kmsg.AddRaftVoterResponse) {
	ctx, cancel := within(ctx, request.TimeoutMillis)
	defer cancel()
	response.ErrorCode, response.ErrorMessage = c.answerTo(c.setVoter(ctx, request.ClusterID, request.VoterID, request.VoterDirectoryID, true))
}

func removeRaftVoter(ctx context.Context, c *call, request *kmsg.RemoveRaftVoterRequest, response *kmsg.RemoveRaftVoterResponse) {
	response.ErrorCode, response.ErrorMessage = c.answerTo(c.setVoter(ctx, request.ClusterID, request.VoterID, request.VoterDirectoryID, false))
}

func (c *call) setVoter(ctx context.Context, clusterID *string, id int32, directory [16]byte, voter bool) error {
	b := c.session.protocol.broker
	image := b.Image()
	if clusterID != nil && *clusterID != image.ClusterID {
		return fmt.Errorf("%w: the id of this cluster is %s", errInvalidRequest, image.ClusterID)
	}
	if m, ok := image.Member(id); ok && directory != ([16]byte{}) && directory != m.DirectoryID {
		return fmt.Errorf("%w: node %d has another directory id", errInvalidRequest, id)
	}
	return b.SetVoter(ctx, id, voter)
}
