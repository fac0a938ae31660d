package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/meta"
)

// The wire values of ACL.Prefixed and ACL.Deny.
var (
	patternTypes    = map[bool]kmsg.ACLResourcePatternType{false: kmsg.ACLResourcePatternTypeLiteral, true: kmsg.ACLResourcePatternTypePrefixed}
	permissionTypes = map[bool]kmsg.ACLPermissionType{false: kmsg.ACLPermissionTypeAllow, true: kmsg.ACLPermissionTypeDeny}
)

func describeACLs(_ context.Context, c *call, q *kmsg.DescribeACLsRequest, response *kmsg.DescribeACLsResponse) {
	acls, err := c.matchACLs(kmsg.DeleteACLsRequestFilter{
		ResourceType: q.ResourceType, ResourceName: q.ResourceName, ResourcePatternType: q.ResourcePatternType,
		Principal: q.Principal, Host: q.Host, Operation: q.Operation, PermissionType: q.PermissionType,
	})
	response.ErrorCode, response.ErrorMessage = c.answerTo(err)
	for i, a := range acls {
		if i == 0 || a.ACLPattern != acls[i-1].ACLPattern {
			response.Resources = append(response.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: kmsg.ACLResourceType(a.Resource), ResourceName: a.Name, ResourcePatternType: patternTypes[a.Prefixed],
			})
		}
		resource := &response.Resources[len(response.Resources)-1]
		resource.ACLs = append(resource.ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: permissionTypes[a.Deny],
		})
	}
}

func (c *call) matchACLs(f kmsg.DeleteACLsRequestFilter) (matched []meta.ACL, err error) {
	if err := c.mutations(0).CheckAuthorizer(); err != nil {
		return nil, err
	}
	if f.ResourceType <= 0 || f.ResourcePatternType <= 0 || f.Operation <= 0 || f.PermissionType <= 0 {
		return nil, fmt.Errorf("%w: the ACL filter has an unknown element", errInvalidRequest)
	}
	for _, a := range c.session.protocol.broker.Image().Access().ACLs {
		named := nilOr(f.ResourceName, a.Name) && anyOr(f.ResourcePatternType, patternTypes[a.Prefixed])
		if f.ResourcePatternType == kmsg.ACLResourcePatternTypeMatch {
			named = f.ResourceName == nil || a.Matches(*f.ResourceName)
		}
		if named && anyOr(f.ResourceType, kmsg.ACLResourceType(a.Resource)) && nilOr(f.Principal, a.Principal) && nilOr(f.Host, a.Host) &&
			anyOr(f.Operation, kmsg.ACLOperation(a.Operation)) && anyOr(f.PermissionType, permissionTypes[a.Deny]) {
			matched = append(matched, a)
		}
	}
	return matched, nil
}

func nilOr(filter *string, value string) bool { return filter == nil || *filter == value }

// anyOr relies on ANY being 1 in every ACL enumeration.
func anyOr[T ~int8](filter, value T) bool { return filter == 1 || filter == value }
