package console

import (
	"context"

	"ringlog/admin/queueadmin"
)

// QueueDeletionWarning says what jobs the group of the form has in the topics that the user may describe, or is empty.
func (r *request) QueueDeletionWarning() string {
	id := r.form.Get("group")
	if id == "" || !r.seesGroup(id) {
		return ""
	}
	ctx, cancel := context.WithTimeout(r.ctx, peerTimeout)
	defer cancel()
	q, err := r.console.Broker().Queues().Describe(ctx, id)
	if err != nil { // a consumer group has no jobs, and a broker that is down must not prevent a deletion
		return ""
	}
	row, _ := newQueueRow(q, r.seesTopic)
	return queueadmin.QueueWarning(id, row.unfinished(), row.Dead)
}

func deleteGroupCommand(r *request) commandLine {
	return cli("group", "delete").operands(r.form.Get("group"))
}

func (c *Console) deleteGroup(r *request) (*outcome, error) {
	result := &outcome{Group: r.form.Get("group"), next: link("groups")}
	if err := r.confirms(result.Group); err != nil {
		return nil, err
	}
	if r.flag("queue") {
		result.next = link("queues")
	}
	return result, c.operator(r).DeleteGroup(r.ctx, result.Group)
}
