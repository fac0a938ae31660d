package gateway

import (
	"context"

	"ringlog/broker/admission"
	"ringlog/extension"
)

// ReadRecord returns a whole record, also of an open or aborted transaction. The caller bounds concurrent reads.
func (o *Operator) ReadRecord(ctx context.Context, topic string, at extension.Position) (found extension.Record, err error) {
	err = o.do(ctx, func(ctx context.Context) error {
		var holding admission.Holding
		defer o.g.Memory.Give(&holding)
		page, err := o.session.read(ctx, extension.ReadRequest{Topic: topic, Partition: at.Partition, Offset: at.Offset, BytesMax: 1, RecordsMax: 1, Uncommitted: true}, &holding, nil)
		if err != nil {
			return err
		}
		if len(page.Records) == 0 || page.Records[0].Offset != at.Offset {
			return fail(extension.ErrNotFound, "partition %d has no record at offset %d", at.Partition, at.Offset)
		}
		found = page.Records[0]
		return nil
	})
	return found, err
}

// AwaitRecords returns when one of the cursors has a committed record or has failed, or when ctx ends.
func (o *Operator) AwaitRecords(ctx context.Context, cursors []extension.Cursor) {
	_ = o.do(ctx, func(ctx context.Context) error { // the caller's read reports a failure
		ctx, cancel := o.g.untilDrained(ctx)
		defer cancel()
		_, err := o.session.newCursorWait(cursors).wait(ctx)
		return err
	})
}
