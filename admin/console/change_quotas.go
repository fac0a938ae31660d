package console

import (
	"net/url"
	"strconv"

	"ringlog/admin/accessname"
	"ringlog/extension/gateway"
	"ringlog/frontend/security"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

// quotaTypes are Kafka's entity types, which also name parameters and the flags of ringlog quota.
var quotaTypes = [...]string{"user", "client-id", "ip"}

// Address leads to a form for this quota.
func (q quotaRow) Address(page string) string {
	values := url.Values{}
	for i, name := range [...]string{q.entity.User, q.entity.ClientID, q.entity.IP} {
		if name == meta.QuotaDefault {
			values.Add("default", quotaTypes[i])
		} else if name != "" {
			values.Set(quotaTypes[i], name)
		}
	}
	return withParameters(link(page), values, "key", q.Key, "value", strconv.FormatFloat(q.Value, 'f', -1, 64), "existing", true)
}

// QuotaNames returns the entity that the parameters name.
func (r *request) QuotaNames() (names []gateway.QuotaName) {
	for _, kind := range quotaTypes {
		if name := r.form.Get(kind); name != "" {
			names = append(names, gateway.QuotaName{Type: kind, Name: &name})
		}
	}
	defaults := r.form["default"]
	for _, kind := range defaults[:min(len(defaults), len(quotaTypes))] { // three are already invalid
		names = append(names, gateway.QuotaName{Type: kind})
	}
	return names
}

func quotaCommand(r *request, verb, operand string) commandLine {
	line := cli("quota", verb)
	for _, part := range r.QuotaNames() {
		if part.Name == nil {
			line = line.with("--default", part.Type)
		} else {
			line = line.with("--"+part.Type, accessname.QuotaSyntax(part.Type).Quote(*part.Name))
		}
	}
	return line.operands(operand)
}

func setQuotaCommand(r *request) commandLine {
	return quotaCommand(r, "set", r.text("key")+"="+r.text("value"))
}

func deleteQuotaCommand(r *request) commandLine { return quotaCommand(r, "delete", r.text("key")) }

func (c *Console) setQuota(r *request) (*outcome, error) {
	if err := r.requireUnpadded(quotaTypes[:]...); err != nil && !r.flag("existing") {
		return nil, err
	}
	for _, kind := range quotaTypes {
		if err := accessname.CheckQuota(kind, r.form.Get(kind)); err != nil {
			return nil, invalid("%v", err)
		}
		if err := accessname.QuotaSyntax(kind).CheckOne(r.form.Get(kind)); err != nil && !r.flag("existing") {
			return nil, invalid("%v", err)
		}
	}
	if err := security.CheckQuotaKey(r.text("key")); err != nil {
		return nil, invalid("%v", err)
	}
	value, err := units.Quota(r.text("key"), r.text("value"))
	if err != nil {
		return nil, invalid("the limit: %.300v", err)
	}
	return &outcome{next: link("quotas")}, c.operator(r).AlterQuota(r.ctx, r.QuotaNames(), gateway.QuotaChange{Key: r.text("key"), Value: value})
}

func (c *Console) deleteQuota(r *request) (*outcome, error) {
	return &outcome{next: link("quotas")}, c.operator(r).AlterQuota(r.ctx, r.QuotaNames(), gateway.QuotaChange{Key: r.text("key"), Remove: true})
}
