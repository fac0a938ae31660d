package kafka

// DescribeCluster (key 60): versions 0 to 2.
//
//	0    cluster id, controller and brokers (KIP-700)
//	1    endpoint type (KIP-919)
//	2    fenced brokers, if asked for (KIP-1073)

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/adminwire"
)

// Endpoint types of KIP-919.
const (
	endpointBrokers     = 1
	endpointControllers = 2
)

func describeCluster(_ context.Context, c *call, asked *kmsg.DescribeClusterRequest, answer *kmsg.DescribeClusterResponse) {
	image := c.session.protocol.broker.Image()
	answer.ClusterID, answer.ControllerID = image.ClusterID, c.controllerID(image)
	answer.EndpointType = endpointBrokers
	answer.ClusterAuthorizedOperations = operationsNotAsked
	mismatch := "this is a broker's endpoint"
	if c.session.protocol.controllerEndpoint {
		answer.EndpointType, mismatch = endpointControllers, "this is a controller's endpoint"
	}
	if asked.Version == 0 {
		asked.EndpointType = endpointBrokers
	}
	if asked.EndpointType != answer.EndpointType {
		code, text := kerr.UnsupportedEndpointType.Code, "this endpoint type does not exist"
		if asked.EndpointType == endpointControllers || asked.EndpointType == endpointBrokers {
			code, text = kerr.MismatchedEndpointType.Code, mismatch
		}
		answer.ErrorCode, answer.ErrorMessage, answer.EndpointType = code, &text, asked.EndpointType
		answer.ControllerID = -1
		return
	}
	if asked.IncludeClusterAuthorizedOperations {
		answer.ClusterAuthorizedOperations = clusterOperations
	}
	if c.session.protocol.controllerEndpoint {
		c.describeControllers(image, answer)
		return
	}
	describeVersion(c, &asked.UnknownTags, &answer.UnknownTags)
	for _, b := range image.Brokers() {
		if !c.listed(b) && !asked.IncludeFencedBrokers {
			continue
		}
		described := kmsg.NewDescribeClusterResponseBroker()
		described.NodeID, described.Rack, described.IsFenced = b.ID, b.Rack, b.Fenced
		described.Host, described.Port = c.session.address(b)
		answer.Brokers = append(answer.Brokers, described)
	}
}

// describeBacklog tells Ringlog's own tools how far this broker is behind its metadata, if at all.
func describeBacklog(c *call, response *kmsg.Tags) {
	current := c.session.protocol.broker.Backlog()
	backlog := adminwire.Backlog{Logs: current.Logs, Seconds: int(current.Busy.Seconds())}
	if encoded, err := json.Marshal(backlog); err == nil && backlog != (adminwire.Backlog{}) {
		response.Set(adminwire.BacklogTag, encoded)
	}
}
