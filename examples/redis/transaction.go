package main

// EXEC must store all commands since MULTI or none, with no other client's entries between them. The log guarantees that
// for one batch, and a batch belongs to one partition. So a transaction takes only the XADD commands that make one batch.
// Any other command fails it before anything is stored.

import (
	"bufio"
	"context"
	"errors"
	"fmt"

	"github.com/tidwall/redcon"

	"ringlog/extension"
)

// transactionBytesMax bounds the commands of a transaction. It is half of a batch, which leaves room for their encoding.
const transactionBytesMax = 512 << 10

var errDiscarded = errors.New("transaction discarded because of previous errors")

type transaction struct {
	stream  string
	records []extension.Record
	bytes   int
	failed  bool
}

// continueTransaction is execute for the commands after MULTI.
func (c *connection) continueTransaction(ctx context.Context, command string, args [][]byte, bytes int, out *bufio.Writer) error {
	t := c.transaction
	switch command {
	case "EXEC":
		c.transaction = nil
		return t.commit(ctx, c.Client, out)
	case "DISCARD":
		c.transaction = nil
		out.Write(redcon.AppendOK(nil))
	default:
		if err := t.queue(command, args, bytes); err != nil {
			t.failed = true
			return err
		}
		out.Write(redcon.AppendString(nil, "QUEUED"))
	}
	return nil
}

func (t *transaction) queue(command string, args [][]byte, bytes int) error {
	const remedy = "use a pipeline without MULTI"
	stream, r, err := parseAdd(args)
	switch {
	case command != "XADD":
		return errors.New("a transaction takes only XADD: " + remedy)
	case err != nil:
		return err
	case len(t.records) > 0 && stream != t.stream:
		return errors.New("a transaction writes to only one stream: " + remedy)
	case t.bytes+bytes > transactionBytesMax:
		return fmt.Errorf("a transaction has at most %d bytes: %s", transactionBytesMax, remedy)
	}
	t.stream = stream
	t.records = append(t.records, r)
	t.bytes += bytes
	return nil
}

// commit uses AppendBatch, because Append and AppendThen may spread records over several batches.
func (t *transaction) commit(ctx context.Context, client *extension.Client, out *bufio.Writer) (err error) {
	if t.failed {
		return errDiscarded
	}
	var stored []extension.Position
	if len(t.records) > 0 {
		if stored, err = client.AppendBatch(ctx, t.stream, 0, t.records...); err != nil {
			return err
		}
	}
	out.Write(redcon.AppendArray(nil, len(stored)))
	for _, position := range stored {
		out.Write(appendID(out.AvailableBuffer(), position.Offset))
	}
	return nil
}
