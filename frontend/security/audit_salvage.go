package security

// AuditSalvage records that a salvage entry was dropped or marked as replayed. It may block.
func (s *Session) AuditSalvage(detail string) {
	s.audit(eventChanged, detail)
	s.auditQueue().Flush(auditWait)
}
