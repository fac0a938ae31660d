package frontend

// Pusher is a Conn that can also send frames that no request is waiting for.
type Pusher interface {
	// Push queues reply ahead of all turns that are not being written yet. Pushes keep their own order.
	// It never blocks and any goroutine may call it, once the session has taken its first Turn.
	// The session of an extension.Frontend may call it from NewSession on.
	// The session bounds how many pushes are unreleased.
	//
	// If the connection is closed or shutting down, Push returns false and does not call reply.Release.
	Push(reply Reply) bool
}
