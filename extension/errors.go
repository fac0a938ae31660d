package extension

import "time"

// Code is the kind of an Error, to test for with errors.Is. Later releases may add codes.
type Code string

// Error implements error.
func (c Code) Error() string { return string(c) }

// The codes.
const (
	ErrUnauthenticated Code = "unauthenticated" // the login is missing, wrong or expired
	ErrDenied          Code = "denied"          // by the ACLs
	ErrThrottled       Code = "throttled"       // by a quota; the operation had no effect
	ErrInvalid         Code = "invalid"
	ErrTooLarge        Code = "too_large"
	ErrNotFound        Code = "not_found"
	ErrExists          Code = "exists"
	ErrConflict        Code = "conflict"
	ErrOutOfRange      Code = "out_of_range"
	ErrUnavailable     Code = "unavailable" // a write may have taken effect; a retry may succeed
	ErrStorage         Code = "storage"     // a disk is full or has failed, or data is corrupt
	ErrInternal        Code = "internal"
)

// Error is a failed operation.
type Error struct {
	Code    Code
	Message string
	// Record is the index of the record at fault, or -1.
	Record int
	// RetryAfter is when the quota allows the next operation, with ErrThrottled.
	RetryAfter time.Duration
	// Topic and Partition say where a read, a wait or a subscription has met ErrOutOfRange. Topic is otherwise empty.
	Topic     string `json:",omitempty"`
	Partition int32  `json:",omitempty"`
	// Resume is set with ErrOutOfRange if records before the cursor were replaced; see [Lineage]. Reading from there
	// skips none of the new records, but may repeat old ones.
	Resume *Cursor `json:",omitempty"`
}

// Error returns the code and the message.
func (e *Error) Error() string { return string(e.Code) + ": " + e.Message }

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }
