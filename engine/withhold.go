package engine

// Withhold makes Open and Create fail for a log until Release, with an ErrDiskOffline that has the given text.
// It is for a directory that may be an outdated copy of a log on a missing disk. The log can still be removed.
func (e *Engine) Withhold(id LogID, reason string) {
	e.withheld.Store(id, &offlineError{reason})
}

// Release undoes Withhold.
func (e *Engine) Release(id LogID) { e.withheld.Delete(id) }

// unavailable returns why a log that is not open can be neither opened nor created, or nil.
func (e *Engine) unavailable(spec LogSpec) error {
	if reason, ok := e.withheld.Load(spec.ID); ok {
		return reason.(*offlineError)
	}
	return e.interruptedMove(spec)
}
