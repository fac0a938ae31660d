package group

// CheckShareHeartbeat asks whether a ShareHeartbeat would be accepted, and changes nothing. Its answer is a *ShareChecked.
type CheckShareHeartbeat ShareHeartbeat

// CheckShareOffsets asks whether an AlterShareOffsets would be accepted, and changes nothing. Its answer is a *ShareChecked.
type CheckShareOffsets AlterShareOffsets

// ShareChecked answers CheckShareHeartbeat and CheckShareOffsets.
type ShareChecked struct{ Err error }

func (r *CheckShareHeartbeat) step(m *Machine, c call) {
	_, err := m.admitShareHeartbeat(c, (*ShareHeartbeat)(r))
	c.answer(&ShareChecked{err})
}

func (r *CheckShareOffsets) step(m *Machine, c call) {
	c.answer(&ShareChecked{m.admitShareOffsets(c, (*AlterShareOffsets)(r))})
}
