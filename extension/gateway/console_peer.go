package gateway

import (
	"context"

	"ringlog/extension"
)

// consoleBatch is what the console of release 6d14751 sends to a leader. This release sends an appendRequest instead.
type consoleBatch struct {
	Topic     topicID
	Partition int32
	Batch     []byte
}

type consoleOffset struct {
	Offset int64
	// Invalid says why the topic does not take the record.
	Invalid string
}

func (g *Gateway) serveConsoleBatch(ctx context.Context, q consoleBatch) (result consoleOffset, err error) {
	err = g.run(ctx, operationTimeout, func(ctx context.Context) error {
		response, err := g.serveAppend(ctx, message[appendRequest]{Body: appendRequest{Topic: q.Topic, Partitions: []int32{q.Partition}}, batches: [][]byte{q.Batch}})
		if err != nil {
			return err
		}
		switch stored := response.Body[0]; {
		case stored.Err == nil:
			result.Offset = stored.BaseOffset
		case stored.Err.Code == extension.ErrInvalid || stored.Err.Code == extension.ErrTooLarge:
			result.Invalid = stored.Err.Message
		default:
			return stored.Err
		}
		return nil
	})
	return result, err
}
