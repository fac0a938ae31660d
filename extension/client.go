package extension

import (
	"bufio"
	"context"
)

// Client is one connection of a [Pipelined] protocol.
type Client struct {
	Session
	pipeline *pipeline
}

// AppendThen is Append without the wait, so that pipelined requests share commits. Only the handler may call it.
//
// Each partition gets a connection's records in order, also through a failover. Later operations of the handler wait
// for them, so a read sees them. So do writes, Commit, Trim and an Acknowledge that accepts or rejects a job, on any
// goroutine. A read on another goroutine waits only for appends to its own topics and a long poll for none, so an
// offline partition stops no subscription. The records must not change until then is called.
//
// If the append fails, Commit, Trim and the acceptance of an earlier job fail with ErrUnavailable in this request and
// in those that arrive before then is called, until the same records have been stored. Afterwards, only the handler
// and the goroutines that it starts with Go can accept such a job: a worker might have got it from this request.
// Likewise, only they can commit or trim past the records that this request has read.
//
// then gets the results of Append, and what it writes takes the place of this call in the response. The functions run
// in order, but possibly on another goroutine and concurrently with the handler of a later request.
// For a write without a response, then may be nil: a failure then closes the connection.
func (c *Client) AppendThen(topic string, partition int32, then func(response *bufio.Writer, stored []Position, err error), records ...Record) {
	if then == nil {
		then = c.closeOnFailure
	}
	c.pipeline.appendThen(Write{Topic: topic, Partition: partition, Records: records}, then)
}

// AppendBatch is Append for records that are stored together or not at all, with no other records between them. They form
// one batch, so it fails with ErrTooLarge if they exceed 1 MiB or the topic's max.message.bytes. It rejects AnyPartition.
func (c *Client) AppendBatch(ctx context.Context, topic string, partition int32, records ...Record) ([]Position, error) {
	c.pipeline.storeNow()
	writes := []Write{{Topic: topic, Partition: partition, Records: records, OneBatch: true}}
	c.pipeline.conn.AppendAll(ctx, writes)
	if writes[0].Err == nil {
		c.pipeline.appended(topic, records)
	}
	return writes[0].Stored, writes[0].Err
}

func (c *Client) closeOnFailure(_ *bufio.Writer, _ []Position, err error) {
	if err != nil {
		c.pipeline.conn.Close(err)
	}
}

// Send sends a message that no request has asked for, such as a greeting or a subscribed record, between two
// responses. Call it from open or from Go. It does not keep message.
//
// A lone message leaves at once, and those that are sent during a write share the next one. Send waits while up to
// 64 KiB are waiting for a slow client, and for a handler that has flushed part of its response.
//
// Commit, Trim and an Acknowledge that accepts a job wait until the client's TCP stack has received earlier messages,
// or on platforms other than Linux until they are written to the socket. If the connection ends first, they fail with
// ErrUnavailable, and Acknowledge postpones the jobs that it was to accept. No other operation waits, so an Append can
// be stored before an earlier message has left. A client that dies still loses what is in its own receive buffer, which
// only acknowledgements in the protocol can prevent.
func (c *Client) Send(message []byte) error { return c.pipeline.send(message) }

// Go runs f on a new goroutine. ctx ends with the connection, and a panic closes only the connection. Any goroutine may
// call it. If the handler does, f starts once the response written so far has been sent, and otherwise at once.
func (c *Client) Go(f func(ctx context.Context)) { c.pipeline.start(f) }

// Close ends the connection, with a reason for the log. It waits for the earlier appends, and up to two seconds for the
// client to take the earlier messages. It drops unsent responses.
func (c *Client) Close(reason error) {
	c.pipeline.store()
	c.pipeline.finishSending()
	c.pipeline.conn.Close(reason)
}
