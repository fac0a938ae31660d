package group

import "fmt"

// TypeError is returned when a group exists, but is of another type than the request needs. It matches
// ErrGroupNotFound, which is the error that Kafka's clients expect.
type TypeError struct {
	GroupID string
	// Reason continues a sentence that starts with the ID, such as "is a share group".
	Reason string
}

// Error names the group and the reason.
func (e *TypeError) Error() string {
	return fmt.Sprintf("group: %q %s", e.GroupID, e.Reason)
}

// Unwrap returns ErrGroupNotFound.
func (e *TypeError) Unwrap() error { return ErrGroupNotFound }
