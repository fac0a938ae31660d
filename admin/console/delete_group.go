package console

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
