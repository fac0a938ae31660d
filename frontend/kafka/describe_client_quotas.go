package kafka

// DescribeClientQuotas (key 48): versions 0 and 1 (KIP-546).
//
//	1    flexible
//
// There are no quotas, and nothing to set any with: AlterClientQuotas is not named in ApiVersions. So this answers like
// Kafka's broker on which none is set. Tools ask it when they start, or before they show users and clients.

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// What quotas are for. An address has its own; a user and a client id may have one together.
const (
	quotaOfUser     = "user"
	quotaOfClientID = "client-id"
	quotaOfAddress  = "ip"
)

func describeClientQuotas(_ context.Context, c *call, asked *kmsg.DescribeClientQuotasRequest, answer *kmsg.DescribeClientQuotasResponse) {
	if err := checkQuotaFilter(asked.Components); err != nil {
		answer.ErrorCode, answer.ErrorMessage = c.answerTo(err)
		return
	}
	answer.Entries = []kmsg.DescribeClientQuotasResponseEntry{} // null stands for an error
}

// checkQuotaFilter refuses what Kafka refuses.
func checkQuotaFilter(components []kmsg.DescribeClientQuotasRequestComponent) error {
	seen := map[string]bool{}
	for i := range components {
		of := &components[i]
		isExact := of.MatchType == kmsg.QuotasMatchTypeExact
		switch {
		case of.EntityType != quotaOfUser && of.EntityType != quotaOfClientID && of.EntityType != quotaOfAddress:
			return fmt.Errorf("%w: there are no quotas for a %q", errUnsupportedVersion, clip(of.EntityType))
		case seen[of.EntityType]:
			return fmt.Errorf("%w: the filter names %s twice", errInvalidRequest, of.EntityType)
		case !isExact && of.MatchType != kmsg.QuotasMatchTypeDefault && of.MatchType != kmsg.QuotasMatchTypeAny:
			return fmt.Errorf("%w: unknown match type %d", errInvalidRequest, of.MatchType)
		case isExact != (of.Match != nil):
			return fmt.Errorf("%w: the filter for %s must have a name for an exact match, and none otherwise", errInvalidRequest, of.EntityType)
		}
		seen[of.EntityType] = true
	}
	if seen[quotaOfAddress] && len(seen) > 1 {
		return fmt.Errorf("%w: an ip filter cannot be combined with user or client-id", errInvalidRequest)
	}
	return nil
}
