package salvage

// ReasonTrim is that of intact records that a trim past a quarantined range has deleted with it.
const ReasonTrim Reason = "trim"
