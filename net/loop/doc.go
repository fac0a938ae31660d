// Package loop serves a frontend.Protocol over TCP with a few event loops instead of goroutines per connection.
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
// # Engines
//
// The loops are gnet's (gnet*.go), on epoll or kqueue. gnet cannot run on another thread, so a listener with a [Host]
// uses this package's own epoll loops instead. Their goroutines leave the iterations to the host's thread while the
// load fits there, and take them back when the load grows or the host stops calling.
//
// Only gnet's event loops are used:
//
//   - Its acceptor stops the whole engine when an accept fails, as it does without free descriptors.
//   - Its inbound buffer copies and grows. Each event moves what gnet has read into pooled memory instead.
//   - Its outbound buffer has no bound. Responses are written to the descriptor from where they are.
//   - Its wake-ups, Conn.Wake and EventLoop.Execute, allocate. The bell is enrolled like a connection instead.
//
// # Completions
//
// A response that is completed elsewhere, and not written from there, puts its connection on the loop's list and
// rings the bell, unless the loop has been woken already. A burst of responses thus costs one wake-up.
// The list names connections and not descriptors, which may have been reused by then.
//
// This package is implementation, and can change in any release.
package loop
