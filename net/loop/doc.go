// Package loop serves a frontend.Protocol over TCP with a few epoll loops instead of goroutines per connection.
// Accepting, limits, budgets, timeouts, sessions and response order belong to net/stream.
//
//	accept goroutine ──admitted──▶ loop ──▶ stream.Light ──▶ Session.Receive
//	  (net/stream)                 │  ▲              │
//	                               │  └── bell ◀── Turn.Complete (any goroutine)
//	                               ▼
//	                  heavy: a second descriptor, goroutines of net/stream
//
// A new connection goes to the loop with the fewest. While idle it holds a few small structs, no goroutine and no
// pooled memory. A loop buffers nothing: a connection that needs back-pressure moves to net/stream (see stream.Light).
//
// # Completions
//
// A response that is completed elsewhere, and not written from there, puts its connection on the loop's list and
// rings the bell, an eventfd, unless the loop has been woken already. A burst of responses thus costs one wake-up.
// The list names connections and not descriptors, which may have been reused by then.
//
// # Threads
//
// A loop has its own goroutine. With a [Host], that goroutine leaves the iterations to the host's thread while the
// load fits there, and takes them back when the load grows or the host stops calling.
package loop
