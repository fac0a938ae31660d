package security

import "errors"

// Committed reports whether a change with this outcome is known to be stored, and so belongs in the audit log.
func Committed(err error) bool {
	var outcome interface{ Committed() bool }
	return err == nil || errors.As(err, &outcome) && outcome.Committed()
}
