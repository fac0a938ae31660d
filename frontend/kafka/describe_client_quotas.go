package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/topicadmin"
	"ringlog/meta"
)

func describeClientQuotas(_ context.Context, c *call, asked *kmsg.DescribeClientQuotasRequest, answer *kmsg.DescribeClientQuotasResponse) {
	if err := checkQuotaFilter(asked.Components); err != nil {
		answer.ErrorCode, answer.ErrorMessage = c.answerTo(err)
		return
	}
	answer.Entries = matchQuotas(c.session.protocol.broker.Image().Access().Quotas, asked)
}

// checkQuotaFilter refuses what Kafka refuses.
func checkQuotaFilter(components []kmsg.DescribeClientQuotasRequestComponent) error {
	seen := map[string]bool{}
	for i := range components {
		of := &components[i]
		isExact := of.MatchType == kmsg.QuotasMatchTypeExact
		switch {
		case of.EntityType != topicadmin.QuotaOfUser && of.EntityType != topicadmin.QuotaOfClientID && of.EntityType != topicadmin.QuotaOfAddress:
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
	if seen[topicadmin.QuotaOfAddress] && len(seen) > 1 {
		return fmt.Errorf("%w: an ip filter cannot be combined with user or client-id", errInvalidRequest)
	}
	return nil
}

func matchQuotas(quotas []meta.Quota, filter *kmsg.DescribeClientQuotasRequest) []kmsg.DescribeClientQuotasResponseEntry {
	entries := []kmsg.DescribeClientQuotasResponseEntry{} // null stands for an error
	for i, quota := range quotas {
		entity := matchEntity(quota.QuotaEntity, filter)
		if entity == nil {
			continue
		}
		if i == 0 || quota.QuotaEntity != quotas[i-1].QuotaEntity {
			entries = append(entries, kmsg.DescribeClientQuotasResponseEntry{Entity: entity})
		}
		entry := &entries[len(entries)-1]
		entry.Values = append(entry.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: quota.Key, Value: quota.Value})
	}
	return entries
}

// matchEntity returns nil if the filter excludes the entity.
func matchEntity(e meta.QuotaEntity, filter *kmsg.DescribeClientQuotasRequest) (parts []kmsg.DescribeClientQuotasResponseEntryEntity) {
	fields := topicadmin.QuotaFields(&e)
	for _, c := range filter.Components {
		if name := *fields[c.EntityType]; name == "" || !nilOr(c.Match, name) || c.MatchType == kmsg.QuotasMatchTypeDefault && name != meta.QuotaDefault {
			return nil
		}
	}
	for _, kind := range []string{topicadmin.QuotaOfUser, topicadmin.QuotaOfClientID, topicadmin.QuotaOfAddress} {
		if name := fields[kind]; *name == meta.QuotaDefault {
			parts = append(parts, kmsg.DescribeClientQuotasResponseEntryEntity{Type: kind})
		} else if *name != "" {
			parts = append(parts, kmsg.DescribeClientQuotasResponseEntryEntity{Type: kind, Name: name})
		}
	}
	if filter.Strict && len(parts) != len(filter.Components) {
		return nil
	}
	return parts
}
