package frontend

import "errors"

// ErrAwaitReply, wrapped in the error of Split, says that an earlier request may lift the rejection. While replies are
// owed, the connection then stops reading, and calls Split with the same bytes after the next one.
var ErrAwaitReply = errors.New("no earlier request has allowed it")

// Splitter is a Session whose frames need not begin with their length, such as lines. Split is called instead of FrameBytes.
type Splitter interface {
	// Split returns the length of the frame at the start of data, which may exceed len(data). It returns 0 if that is
	// not known yet, and is then called again with the same bytes and any that follow. An error closes the connection.
	Split(data []byte) (int, error)
}
