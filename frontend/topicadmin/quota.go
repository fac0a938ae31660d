package topicadmin

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"

	"ringlog/frontend/security"
	"ringlog/meta"
)

// The types of a QuotaName.
const (
	QuotaOfUser     = "user"
	QuotaOfClientID = "client-id"
	QuotaOfAddress  = "ip"
)

const (
	quotaNameBytesMax = 1024
	// quotaRoundingMax is how far above a whole number Kafka still takes a value for one.
	quotaRoundingMax = 1e-6
)

// wholeQuotas has the largest value of each quota that is an integer in Kafka.
var wholeQuotas = map[string]float64{security.ProduceRate: math.MaxInt64, security.FetchRate: math.MaxInt64, security.ConnectionRate: math.MaxInt32}

// QuotaName is one part of a quota's entity. A nil Name is the default of the type.
type QuotaName struct {
	Type string
	Name *string
}

// QuotaChange sets or removes one limit.
type QuotaChange struct {
	Key    string
	Value  float64
	Remove bool
}

// QuotaFields returns the fields of an entity by their type.
func QuotaFields(e *meta.QuotaEntity) map[string]*string {
	return map[string]*string{QuotaOfUser: &e.User, QuotaOfClientID: &e.ClientID, QuotaOfAddress: &e.IP}
}

// QuotaEntity validates the names of an entity.
func QuotaEntity(parts []QuotaName) (e meta.QuotaEntity, err error) {
	for _, part := range parts {
		field, name := QuotaFields(&e)[part.Type], *cmp.Or(part.Name, new(""))
		if field == nil || *field != "" || part.Name != nil && (name == "" || name == meta.QuotaDefault || len(name) > quotaNameBytesMax) {
			return e, fmt.Errorf("%w: invalid or repeated quota entity %.140q", meta.ErrInvalidRequest, part.Type)
		}
		*field = cmp.Or(name, meta.QuotaDefault)
	}
	if len(parts) == 0 || e.IP != "" && len(parts) > 1 {
		return e, fmt.Errorf("%w: a quota is for a user, a client id, both, or an ip", meta.ErrInvalidRequest)
	}
	if e.IP != "" && e.IP != meta.QuotaDefault {
		address, err := netip.ParseAddr(e.IP)
		if err != nil {
			return e, fmt.Errorf("%w: %.140q is not an IP address", meta.ErrInvalidRequest, e.IP)
		}
		e.IP = address.Unmap().String()
	}
	return e, nil
}

// Quotas validates changes and returns them as meta.AlterAccess takes them.
func Quotas(entity meta.QuotaEntity, changes ...QuotaChange) (quotas []meta.Quota, err error) {
	keys := []string{security.ProduceRate, security.FetchRate, security.RequestPercent, security.MutationRate}
	if entity.IP != "" {
		keys = []string{security.ConnectionRate}
	}
	for _, op := range changes {
		limit, whole := wholeQuotas[op.Key]
		switch {
		case !slices.Contains(keys, op.Key):
			return nil, fmt.Errorf("%w: quota %.140q is not one of %v", meta.ErrInvalidRequest, op.Key, keys)
		case slices.ContainsFunc(quotas, func(q meta.Quota) bool { return q.Key == op.Key }):
			return nil, fmt.Errorf("%w: %s is given twice", meta.ErrInvalidRequest, op.Key)
		case op.Remove:
			op.Value = 0
		case !(op.Value > 0) || math.IsInf(op.Value, 0):
			return nil, fmt.Errorf("%w: %s must be positive", meta.ErrInvalidRequest, op.Key)
		case whole && (op.Value > limit || op.Value-math.Floor(op.Value) > quotaRoundingMax):
			return nil, fmt.Errorf("%w: %s must be a whole number up to %.0f", meta.ErrInvalidRequest, op.Key, limit)
		}
		quotas = append(quotas, meta.Quota{QuotaEntity: entity, Key: op.Key, Value: op.Value})
	}
	return quotas, nil
}
