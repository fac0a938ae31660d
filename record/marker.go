package record

// Marker decodes a control batch that ends a transaction; ok is false for any other batch.
func (b Batch) Marker() (kind ControlType, coordinatorEpoch int32, ok bool) {
	if !b.Control() {
		return 0, 0, false
	}
	var r Reader
	r.Skim(b)
	defer r.Close()
	if !r.Next() {
		return 0, 0, false
	}
	kind, hasKind := r.Record().ControlType()
	coordinatorEpoch, ok = r.Record().coordinatorEpoch()
	return kind, coordinatorEpoch, ok && hasKind && (kind == ControlAbort || kind == ControlCommit)
}
