package kafka

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/security"
	"ringlog/meta"
)

const quotaNameBytesMax = 1024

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
	errs := make([]error, len(request.Entries))
	for i, entry := range request.Entries {
		var quotas []meta.Quota
		if quotas, errs[i] = quotasOf(entry); !request.ValidateOnly {
			command.Quotas = append(command.Quotas, quotas...)
		}
	}
	err := c.alterAccess(ctx, command)
	for i, entry := range request.Entries {
		response.Entries = append(response.Entries, c.quotaResult(entry, cmp.Or(errs[i], err)))
	}
}

func (c *call) quotaResult(entry kmsg.AlterClientQuotasRequestEntry, err error) (result kmsg.AlterClientQuotasResponseEntry) {
	result.ErrorCode, result.ErrorMessage = c.answerTo(err)
	for _, part := range entry.Entity {
		result.Entity = append(result.Entity, kmsg.AlterClientQuotasResponseEntryEntity(part))
	}
	return result
}

func entityFields(e *meta.QuotaEntity) map[string]*string {
	return map[string]*string{quotaOfUser: &e.User, quotaOfClientID: &e.ClientID, quotaOfAddress: &e.IP}
}

func entityOf(parts []kmsg.AlterClientQuotasRequestEntryEntity) (e meta.QuotaEntity, err error) {
	for _, part := range parts {
		field, name := entityFields(&e)[part.Type], orEmpty(part.Name)
		if field == nil || *field != "" || part.Name != nil && (name == "" || name == meta.QuotaDefault || len(name) > quotaNameBytesMax) {
			return e, fmt.Errorf("%w: invalid or repeated quota entity %q", errInvalidRequest, clip(part.Type))
		}
		*field = cmp.Or(name, meta.QuotaDefault)
	}
	if len(parts) == 0 || e.IP != "" && len(parts) > 1 {
		return e, fmt.Errorf("%w: a quota is for a user, a client id, both, or an ip", errInvalidRequest)
	}
	if e.IP != "" && e.IP != meta.QuotaDefault {
		address, err := netip.ParseAddr(e.IP)
		if err != nil {
			return e, fmt.Errorf("%w: %q is not an IP address", errInvalidRequest, clip(e.IP))
		}
		e.IP = address.Unmap().String()
	}
	return e, nil
}

func quotasOf(entry kmsg.AlterClientQuotasRequestEntry) (quotas []meta.Quota, err error) {
	entity, err := entityOf(entry.Entity)
	if err != nil {
		return nil, err
	}
	keys := []string{security.ProduceRate, security.FetchRate, security.RequestPercent, security.MutationRate}
	if entity.IP != "" {
		keys = []string{security.ConnectionRate}
	}
	for _, op := range entry.Ops {
		switch {
		case !slices.Contains(keys, op.Key):
			return nil, fmt.Errorf("%w: quota %q is not one of %v", errInvalidRequest, clip(op.Key), keys)
		case slices.ContainsFunc(quotas, func(q meta.Quota) bool { return q.Key == op.Key }):
			return nil, fmt.Errorf("%w: %s is given twice", errInvalidRequest, op.Key)
		case op.Remove:
			op.Value = 0
		case !(op.Value > 0) || math.IsInf(op.Value, 0):
			return nil, fmt.Errorf("%w: %s must be positive", errInvalidRequest, op.Key)
		}
		quotas = append(quotas, meta.Quota{QuotaEntity: entity, Key: op.Key, Value: op.Value})
	}
	return quotas, nil
}
