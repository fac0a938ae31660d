// Package stream serves a frontend.Protocol over TCP with one goroutine per
// connection that reads and one that writes: the plain way, for connections
// that would overload an event loop, for every platform, and where not reading has to mean
// back-pressure. server calls Listen once per listener; nothing else here is
// called from outside except through frontend.Conn and frontend.Turn, and Light.
//
// Light is the other life of a connection, before it has goroutines: package loop lends
// it an event loop, and everything below holds except that its owner is the loop's
// goroutine, which reads, writes and never waits. What would wait makes it heavy, for good.
//
// # Who owns what
//
//	             accept goroutine          one per listener; makes connections
//	             sweep goroutine           one per listener; all timeouts
//	socket ──▶ reader goroutine ──▶ Session.Receive      owns the Session, the read buffer and the tail of the turn queue
//	socket ◀── writer goroutine ◀── turn queue ◀── Turn.Complete (any goroutine)      owns the queue's head
//
// The reader goroutine lives as long as its connection and tears it down. The
// writer goroutine starts at the first Turn, so a connection that never asks
// anything costs one goroutine and no buffer.
//
// # Reading
//
// A connection without a partial frame holds no memory of the pool: its block
// is taken when the socket is about to be read and given back when the socket
// had nothing. Small frames are read ahead into one block, up to 128 KiB with
// one system call, and handed on where they lie, each with its own reference. A
// large frame gets a block of its own, filled exactly (with the prefix of the next
// frame behind it when that costs no larger block), so its bytes are never
// moved. large.go explains when it gets that block.
//
// Reading stops while the connection has InFlightRequestsMax requests or
// InFlightBytesPerConnectionMax bytes unanswered, or the pool is spent. TCP
// then slows the peer down. A reader that waits for pool memory holds none.
//
// # Writing
//
// Turns form a queue in request order. Whoever completes the turn at the head
// wakes the writer, which takes everything that is ready behind it and writes
// it with one writev. Nobody else is ever woken: see turn.go for the proof that
// no wake-up is lost. A lone small response skips the writer: see direct.go.
//
// # Strangers
//
// A connection that breaks the protocol, or never brings a whole frame, costs its address a little of its time (see
// penalties): the next one is accepted, and looked at later. Connections that are open are never held up.
//
// # Time
//
// Timeouts need no timer, deadline or clock on the hot path. The reader and the writer count
// their progress, and the sweep goroutine closes whoever made none for too long.
//
// This package is implementation, and can change in any release.
package stream
