package kafka

// The controller endpoint (KIP-919) serves admin clients that were given bootstrap.controllers. They find the active
// controller with DescribeCluster. Handlers and authorization rules are those of the other listeners.

import (
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// controllerAPIs need nothing that broker.NewMetadataOnly lacks.
var controllerAPIs = []kmsg.Key{
	kmsg.DescribeCluster, kmsg.DescribeQuorum, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UnregisterBroker, kmsg.UnregisterController, kmsg.UpdateFeatures,
	kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
	kmsg.DescribeACLs, kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.DescribeClientQuotas, kmsg.AlterClientQuotas,
	kmsg.DescribeUserSCRAMCredentials, kmsg.AlterUserSCRAMCredentials,
	kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments,
}

var errGroupOnController = fmt.Errorf("%w: only a broker can check the settings of a group; use --bootstrap-server", errInvalidRequest)

// offers reports whether this kind of endpoint has an API of the registry.
func (p *Protocol) offers(key kmsg.Key) bool {
	return !p.controllerEndpoint || allowedBeforeAuthentication(key) || slices.Contains(controllerAPIs, key)
}

func peerAddress(m meta.Member) (host string, port uint16, ok bool) {
	host, portText, _ := net.SplitHostPort(m.PeerAddress)
	number, err := strconv.ParseUint(portText, 10, 16)
	return host, uint16(number), err == nil
}

// describeControllers lists the nodes with the controller role. Any of them forwards changes, so this one stands in for a
// leader that is missing or has no endpoint.
func (c *call) describeControllers(image *meta.Image, response *kmsg.DescribeClusterResponse) {
	response.ControllerID = c.session.protocol.broker.NodeID()
	for _, m := range image.MembersWith(meta.RoleController, meta.RoleCombined) {
		if host, port, ok := peerAddress(m); ok {
			response.Brokers = append(response.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: m.ID, Host: host, Port: int32(port)})
		}
		if m.ID == image.ControllerID {
			response.ControllerID = m.ID
		}
	}
}
