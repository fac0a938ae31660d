package main

// Both systems push messages to their subscribers, which acknowledge nothing. Both acknowledge each published message.

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	lineExample = "examples/lineprotocol"
	// lineBufferBytes is the size of the NATS client's buffers.
	lineBufferBytes = 32 << 10
)

var (
	lineFanOut      = fanOutSystem{subscribeToLines, publishLines}
	jetStreamFanOut = fanOutSystem{subscribeToJetStream, publishToJetStream}
)

func startLineExample(ctx context.Context, c *cluster) error {
	program, arguments, err := c.exampleCommand(lineExample)
	if err != nil {
		return err
	}
	if err := c.spawn(c.log, program, arguments...); err != nil {
		return err
	}
	c.target.Brokers = []string{c.address(1)}
	return c.awaitReady(ctx)
}

// dialLines passes each line from the server to use, until the connection ends or use fails.
func dialLines(ctx context.Context, e fanOutEndpoint, use func(line []byte) error) (conn net.Conn, disconnect func(), err error) {
	if conn, err = new(net.Dialer).DialContext(ctx, "tcp", e.address); err != nil {
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() }) // ends a blocked write
	go func() {
		lines := bufio.NewScanner(conn)
		lines.Buffer(make([]byte, lineBufferBytes), lineBufferBytes+e.job.RecordBytes)
		for lines.Scan() {
			if err := use(lines.Bytes()); err != nil {
				e.fail(err)
			}
		}
		e.fail(errors.Join(errors.New("a connection has ended"), lines.Err()))
	}()
	return conn, func() { stop(); conn.Close() }, nil
}

func subscribeToLines(ctx context.Context, e fanOutEndpoint, deliver func([]byte)) (func(), error) {
	conn, disconnect, err := dialLines(ctx, e, func(line []byte) error {
		_, quoted, _ := bytes.Cut(line, []byte(` "`))
		message, ok := bytes.CutSuffix(quoted, []byte(`"`))
		if !ok {
			return fmt.Errorf("TAIL got %.200q", line)
		}
		deliver(message)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintln(conn, "TAIL", e.job.Topic, 0, 0); err != nil {
		disconnect()
		return nil, err
	}
	return disconnect, nil
}

func publishLines(ctx context.Context, e fanOutEndpoint) (func([][]byte) error, func(), error) {
	conn, disconnect, err := dialLines(ctx, e, func(line []byte) error {
		if !bytes.HasPrefix(line, []byte("OK ")) {
			return fmt.Errorf("PUT got %.200q", line)
		}
		return nil
	})
	var commands []byte
	return func(messages [][]byte) error {
		commands = commands[:0]
		for _, message := range messages {
			commands = fmt.Appendf(commands, "PUT %s %s\n", e.job.Topic, message)
		}
		_, err := conn.Write(commands)
		return err
	}, disconnect, err
}

// dialJetStream connects a client whose errors end the run.
func dialJetStream(e fanOutEndpoint) (jetstream.JetStream, error) {
	conn, err := nats.Connect(e.address, nats.NoReconnect(),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { e.fail(err) }),
		nats.ClosedHandler(func(*nats.Conn) { e.fail(nats.ErrConnectionClosed) }))
	if err != nil {
		return nil, err
	}
	return jetstream.New(conn, jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) { e.fail(err) }))
}

// subscribeToJetStream uses the consumer with the least work for the server: it pushes, keeps its state in memory and
// needs neither acknowledgements nor flow control.
func subscribeToJetStream(ctx context.Context, e fanOutEndpoint, deliver func([]byte)) (func(), error) {
	c, err := dialJetStream(e)
	if err != nil {
		return nil, err
	}
	config := jetstream.ConsumerConfig{DeliverSubject: nats.NewInbox(), AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true}
	if _, err = c.Conn().Subscribe(config.DeliverSubject, func(m *nats.Msg) { deliver(m.Data) }); err == nil {
		_, err = c.CreatePushConsumer(ctx, streamNames(e.job)[0], config)
	}
	if err != nil {
		c.Conn().Close()
		return nil, err
	}
	return c.Conn().Close, nil
}

func publishToJetStream(_ context.Context, e fanOutEndpoint) (func([][]byte) error, func(), error) {
	c, err := dialJetStream(e)
	if err != nil {
		return nil, nil, err
	}
	subject := streamNames(e.job)[0]
	return func(messages [][]byte) error {
		for _, message := range messages {
			if _, err := c.PublishAsync(subject, message); err != nil {
				return err
			}
		}
		return nil
	}, c.Conn().Close, nil
}
