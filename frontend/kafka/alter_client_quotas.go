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

const (
	quotaNameBytesMax = 1024
	// quotaRoundingMax is how far above a whole number Kafka still takes a value for one.
	quotaRoundingMax = 1e-6
)

// wholeQuotas has the largest value of each quota that is an integer in Kafka.
var wholeQuotas = map[string]float64{security.ProduceRate: math.MaxInt64, security.FetchRate: math.MaxInt64, security.ConnectionRate: math.MaxInt32}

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
	err := c.alterAccess(ctx, command)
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
		limit, whole := wholeQuotas[op.Key]
		switch {
		case !slices.Contains(keys, op.Key):
			return nil, fmt.Errorf("%w: quota %q is not one of %v", errInvalidRequest, clip(op.Key), keys)
		case slices.ContainsFunc(quotas, func(q meta.Quota) bool { return q.Key == op.Key }):
			return nil, fmt.Errorf("%w: %s is given twice", errInvalidRequest, op.Key)
		case op.Remove:
			op.Value = 0
		case !(op.Value > 0) || math.IsInf(op.Value, 0):
			return nil, fmt.Errorf("%w: %s must be positive", errInvalidRequest, op.Key)
		case whole && (op.Value > limit || op.Value-math.Floor(op.Value) > quotaRoundingMax):
			return nil, fmt.Errorf("%w: %s must be a whole number up to %.0f", errInvalidRequest, op.Key, limit)
		}
		quotas = append(quotas, meta.Quota{QuotaEntity: entity, Key: op.Key, Value: op.Value})
	}
	return quotas, nil
}
