package frontend

// InputEnder is a Session that wants to know when its peer has finished sending while replies are still owed.
type InputEnder interface {
	// InputEnded is called at most once, after the last Receive and before Closed, and must not block. The peer may
	// be waiting for the replies or may be gone: TCP does not tell. So long polls should complete and pushes should stop.
	InputEnded()
}
