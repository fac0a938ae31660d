package console

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"ringlog/frontend/security"
	"ringlog/group/txn"
	"ringlog/meta"
)

// rowList is a page of a list that has one order.
type rowList[T any] struct {
	Rows    []T     `json:"rows"`
	Listing listing `json:"listing"`
}

func listOf[T any](r *request, rows []T) (*rowList[T], error) {
	page, l, err := paginate(r, rows, "", nil)
	return &rowList[T]{page, l}, err
}

// userPrincipal returns the principal of a user, whose name may already have the prefix.
func userPrincipal(name string) string { return "User:" + strings.TrimPrefix(name, "User:") }

// searchesPrincipal reports whether the filter q names a user as an ACL does, in a list that shows bare names.
func (r *request) searchesPrincipal(user string) bool {
	wanted, prefixed := strings.CutPrefix(strings.ToLower(r.text("q")), "user:")
	return prefixed && user != "" && strings.HasPrefix(strings.ToLower(user), wanted)
}

type userRow struct {
	Name       string `json:"name"`
	Mechanism  string `json:"mechanism"`
	Iterations int32  `json:"iterations"`
}

func (c *Console) users(r *request) (*rowList[userRow], error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	var rows []userRow
	matches, mechanisms := r.matcher(), map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}
	for _, credential := range r.image.Access().Credentials {
		if matches(credential.User) || r.searchesPrincipal(credential.User) {
			rows = append(rows, userRow{credential.User, mechanisms[credential.Mechanism], credential.Iterations})
		}
	}
	return listOf(r, rows)
}

type aclRow struct {
	Principal string `json:"principal"`
	Host      string `json:"host"`
	Deny      bool   `json:"deny"`
	Operation string `json:"operation"`
	Resource  string `json:"resource_type"`
	Name      string `json:"resource_name"`
	Prefixed  bool   `json:"prefixed"`
}

func (c *Console) acls(r *request) (*rowList[aclRow], error) {
	if err := r.requireCluster(meta.OpDescribe); err != nil {
		return nil, err
	}
	var rows []aclRow
	matches, principal := r.matcher(), r.form.Get("principal")
	for _, a := range r.image.Access().ACLs {
		applies := principal == "" || a.Principal == principal || a.Principal == userPrincipal(r.text("principal")) || a.Principal == "User:*"
		if applies && matches(a.Principal, a.Name) {
			rows = append(rows, aclRow{a.Principal, a.Host, a.Deny, a.Operation.String(), a.Resource.String(), a.Name, a.Prefixed})
		}
	}
	slices.SortStableFunc(rows, by(func(a aclRow) string { return a.Principal }))
	return listOf(r, rows)
}

type quotaRow struct {
	User     string  `json:"user,omitempty"`
	ClientID string  `json:"client_id,omitempty"`
	IP       string  `json:"ip,omitempty"`
	Key      string  `json:"key"`
	Value    float64 `json:"value"`
	entity   meta.QuotaEntity
}

// Limit is the value with its unit.
func (q quotaRow) Limit() string {
	switch q.Key {
	case security.ProduceRate, security.FetchRate:
		return formatByteRate(q.Value)
	case security.RequestPercent:
		return formatPercent(q.Value / 100)
	}
	return formatRate(q.Value)
}

func (c *Console) quotas(r *request) (*rowList[quotaRow], error) {
	if err := r.requireCluster(meta.OpDescribeConfigs); err != nil {
		return nil, err
	}
	entity := func(name string) string {
		if name == meta.QuotaDefault {
			return "<default>"
		}
		return name
	}
	var rows []quotaRow
	matches := r.matcher()
	for _, q := range r.image.Access().Quotas {
		if matches(entity(q.User), entity(q.ClientID), entity(q.IP)) || r.searchesPrincipal(entity(q.User)) {
			rows = append(rows, quotaRow{entity(q.User), entity(q.ClientID), entity(q.IP), q.Key, q.Value, q.QuotaEntity})
		}
	}
	return listOf(r, rows)
}

type transactionRow struct {
	ID         string       `json:"transactional_id"`
	State      string       `json:"state"`
	ProducerID int64        `json:"producer_id"`
	StartedAt  time.Time    `json:"started_at"`
	Timeout    float64      `json:"timeout_seconds"`
	Topics     []assignment `json:"topics"`
}

// openTransaction repeats the id as bytes, because ACLs must be checked against the exact one.
type openTransaction struct {
	ID  []byte
	Row transactionRow
}

// transactions lists the open transactions that the user may describe, oldest first.
func (c *Console) transactions(r *request) (*rowList[transactionRow], error) {
	byNode, missing := c.transactionsQuery.All(r.ctx, struct{}{})
	r.note(missing)
	var rows []transactionRow
	matches := r.matcher()
	for _, open := range byNode {
		for _, t := range open {
			if row := t.Row; matches(row.ID) && r.Allows(meta.OpDescribe, meta.ACLTransactionalID, string(t.ID)) {
				row.Topics = slices.DeleteFunc(slices.Clone(row.Topics), func(a assignment) bool { return !r.seesTopic(a.Topic) })
				rows = append(rows, row)
			}
		}
	}
	slices.SortFunc(rows, func(a, b transactionRow) int {
		return cmp.Or(a.StartedAt.Compare(b.StartedAt), cmp.Compare(a.ID, b.ID))
	})
	return listOf(r, rows)
}

func (c *Console) serveTransactions(ctx context.Context, _ struct{}) (open []openTransaction, err error) {
	err = c.Broker().ListTransactions(ctx, txn.List{OpenOnly: true}, func(s txn.Status) {
		row := transactionRow{ID: s.ID, State: s.State.String(), ProducerID: s.Producer.ID, StartedAt: time.UnixMilli(s.StartMillis).UTC(), Timeout: float64(s.TimeoutMillis) / 1000}
		for _, p := range s.Partitions {
			if n := len(row.Topics); n == 0 || row.Topics[n-1].Topic != p.Topic {
				row.Topics = append(row.Topics, assignment{Topic: p.Topic})
			}
			last := &row.Topics[len(row.Topics)-1]
			last.Partitions = append(last.Partitions, p.Number)
		}
		open = append(open, openTransaction{[]byte(s.ID), row})
	})
	return open, err
}
