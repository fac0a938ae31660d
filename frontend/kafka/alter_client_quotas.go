package kafka

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/topicadmin"
	"ringlog/meta"
)

func guardAlterClientQuotas(g guard, q *kmsg.AlterClientQuotasRequest, r *kmsg.AlterClientQuotasResponse) {
	denial := g.CheckCluster(meta.OpAlterConfigs)
	if denial == nil {
		g.serve()
		return
	}
	for _, entry := range q.Entries {
		r.Entries = append(r.Entries, g.quotaResult(entry, denial))
	}
}

func alterClientQuotas(ctx context.Context, c *call, request *kmsg.AlterClientQuotasRequest, response *kmsg.AlterClientQuotasResponse) {
	var command meta.AlterAccess
	errs := map[*quotaEntry]error{}
	entries := merged(request.Entries, quotaKeyOf, func(first, _ *quotaEntry) {
		errs[first] = fmt.Errorf("%w: the quota entity is given twice", errInvalidRequest)
	})
	for _, entry := range entries {
		quotas, err := quotasOf(*entry)
		if errs[entry] = cmp.Or(err, errs[entry]); errs[entry] == nil && !request.ValidateOnly {
			command.Quotas = append(command.Quotas, quotas...)
		}
	}
	err := c.mutations(0).AlterAccess(ctx, command)
	for _, entry := range entries {
		response.Entries = append(response.Entries, c.quotaResult(*entry, cmp.Or(errs[entry], err)))
	}
}

type quotaEntry = kmsg.AlterClientQuotasRequestEntry

// quotaKey is equal for the entries of one entity. An invalid entry equals no other.
type quotaKey struct {
	entity  meta.QuotaEntity
	invalid *quotaEntry
}

func quotaKeyOf(entry *quotaEntry) quotaKey {
	entity, err := entityOf(entry.Entity)
	if err != nil {
		return quotaKey{invalid: entry}
	}
	return quotaKey{entity: entity}
}

func (c *call) quotaResult(entry kmsg.AlterClientQuotasRequestEntry, err error) (result kmsg.AlterClientQuotasResponseEntry) {
	result.ErrorCode, result.ErrorMessage = c.answerTo(err)
	for _, part := range entry.Entity {
		result.Entity = append(result.Entity, kmsg.AlterClientQuotasResponseEntryEntity(part))
	}
	return result
}

func entityOf(parts []kmsg.AlterClientQuotasRequestEntryEntity) (meta.QuotaEntity, error) {
	var names []topicadmin.QuotaName
	for _, part := range parts {
		names = append(names, topicadmin.QuotaName{Type: clip(part.Type), Name: part.Name})
	}
	return topicadmin.QuotaEntity(names)
}

func quotasOf(entry kmsg.AlterClientQuotasRequestEntry) ([]meta.Quota, error) {
	entity, err := entityOf(entry.Entity)
	if err != nil {
		return nil, err
	}
	var changes []topicadmin.QuotaChange
	for _, op := range entry.Ops {
		changes = append(changes, topicadmin.QuotaChange{Key: clip(op.Key), Value: op.Value, Remove: op.Remove})
	}
	return topicadmin.Quotas(entity, changes...)
}
