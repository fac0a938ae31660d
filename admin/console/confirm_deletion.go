package console

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/retention"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

// A form whose settings would delete records is shown again, with the number of records and a checkbox. The checkbox's
// value is the form's command, so it confirms nothing if the user also edits the form. The JSON routes fail
// likewise, and take the value true.

const acceptDeletionParameter = "accept_deletion"

// confirmDeletion returns a conflict if the page's change deletes records and the user has not accepted that. accepted is
// the parameter's value that does so, and remedy tells the user how to send it.
func (c *Console) confirmDeletion(p *page, r *request, accepted, remedy string) error {
	if p.deletes == nil || r.ReadOnly() || r.form.Get(acceptDeletionParameter) == accepted {
		return nil
	}
	change := p.deletes(r)
	if !change.MayDelete() {
		return nil
	}
	var losses []retention.Loss
	err := c.withClient(r.ctx, c.operator(r), func(ctx context.Context, client *kgo.Client) error {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout/2) // leaves time for the change
		defer cancel()
		losses = retention.Check(ctx, client, change)
		return nil
	})
	if err != nil || len(losses) == 0 {
		return err
	}
	r.UnconfirmedDeletion = p.command(r)
	return conflict("%s Nothing was changed. %s", strings.Join(retention.Describe(losses), " "), remedy)
}

// applyConfirmed is apply for the JSON routes.
func (p *page) applyConfirmed(c *Console, r *request) (*outcome, error) {
	if err := c.confirmDeletion(p, r, "true", "To delete these records, add "+acceptDeletionParameter+"=true"); err != nil {
		return nil, err
	}
	return p.apply(c, r)
}

// The following return an empty change for a form that is invalid or not permitted. The page's change then reports that.

func alterTopicDeletes(r *request) retention.Change {
	name, badName := r.topicName()
	settings, badSettings := r.settings()
	if badName != nil || badSettings != nil || !r.Allows(meta.OpAlterConfigs, meta.ACLTopic, name) {
		return retention.Change{}
	}
	return retention.Change{Topics: []string{name}, Settings: settings}
}

func setBrokerConfigDeletes(r *request) retention.Change {
	value, err := units.EnteredSetting(r.text("name"), r.text("value"))
	if err != nil {
		return retention.Change{}
	}
	return r.brokerChange(meta.ConfigChange{Name: r.text("name"), Op: meta.ConfigSet, Value: value})
}

func resetBrokerConfigDeletes(r *request) retention.Change {
	return r.brokerChange(meta.ConfigChange{Name: r.text("name"), Op: meta.ConfigDelete})
}

func (r *request) brokerChange(setting meta.ConfigChange) retention.Change {
	node, err := parseConfigTarget(r.text("broker"))
	if err != nil || r.DynamicSetting() == nil || !r.Allows(meta.OpAlterConfigs, meta.ACLCluster, meta.ClusterResourceName) {
		return retention.Change{}
	}
	return retention.Change{Broker: node, Settings: []meta.ConfigChange{setting}}
}
