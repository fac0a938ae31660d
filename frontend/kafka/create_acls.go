package kafka

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

func createACLs(ctx context.Context, c *call, request *kmsg.CreateACLsRequest, response *kmsg.CreateACLsResponse) {
	var command meta.AlterAccess
	errs := make([]error, len(request.Creations))
	for i, creation := range request.Creations {
		acl, err := aclOf(creation)
		if errs[i] = cmp.Or(c.mutations(0).CheckAuthorizer(), err); errs[i] == nil {
			command.AddACLs = append(command.AddACLs, acl)
		}
	}
	err := c.mutations(0).AlterAccess(ctx, command)
	response.Results = make([]kmsg.CreateACLsResponseResult, len(errs))
	for i := range errs {
		response.Results[i].ErrorCode, response.Results[i].ErrorMessage = c.answerTo(cmp.Or(errs[i], err))
	}
}

func aclOf(c kmsg.CreateACLsRequestCreation) (meta.ACL, error) {
	acl := meta.ACL{
		ACLPattern: meta.ACLPattern{Resource: meta.ACLResource(c.ResourceType), Name: c.ResourceName, Prefixed: c.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed},
		Principal:  c.Principal, Host: c.Host, Operation: meta.Operation(c.Operation), Deny: c.PermissionType == kmsg.ACLPermissionTypeDeny,
	}
	if patternTypes[acl.Prefixed] != c.ResourcePatternType || permissionTypes[acl.Deny] != c.PermissionType {
		return acl, fmt.Errorf("%w: an ACL is literal or prefixed, and allows or denies", errInvalidRequest)
	}
	return acl, acl.Check()
}
