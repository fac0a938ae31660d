package kafka

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// aclDeletionsMax bounds the ACLs that one request deletes, as in Kafka.
const aclDeletionsMax = 10_000

func deleteACLs(ctx context.Context, c *call, request *kmsg.DeleteACLsRequest, response *kmsg.DeleteACLsResponse) {
	var command meta.AlterAccess
	matched, errs := make([][]meta.ACL, len(request.Filters)), make([]error, len(request.Filters))
	for i, filter := range request.Filters {
		if matched[i], errs[i] = c.matchACLs(filter); len(command.RemoveACLs)+len(matched[i]) > aclDeletionsMax {
			matched[i], errs[i] = nil, fmt.Errorf("%w: more than %d ACLs match", errInvalidRequest, aclDeletionsMax)
		}
		command.RemoveACLs = append(command.RemoveACLs, matched[i]...)
	}
	err := c.mutations(0).AlterAccess(ctx, command)
	response.Results = make([]kmsg.DeleteACLsResponseResult, len(errs))
	for i := range errs {
		result := &response.Results[i]
		if result.ErrorCode, result.ErrorMessage = c.answerTo(cmp.Or(errs[i], err)); result.ErrorCode != 0 {
			continue
		}
		for _, a := range matched[i] {
			result.MatchingACLs = append(result.MatchingACLs, kmsg.DeleteACLsResponseResultMatchingACL{
				ResourceType: kmsg.ACLResourceType(a.Resource), ResourceName: a.Name, ResourcePatternType: patternTypes[a.Prefixed],
				Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: permissionTypes[a.Deny],
			})
		}
	}
}
