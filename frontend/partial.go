package frontend

// PartialReceiver is a Session that wants to know that a frame is still arriving.
type PartialReceiver interface {
	// ReceivedPart is called by the session's owner after a read that ended within a frame. It must not block.
	ReceivedPart()
}
