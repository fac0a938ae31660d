package store

import "context"

// Get returns the record at an offset. It returns [ErrOutOfRange] if the log has no such
// record: see [Log.Offsets].
func (l *Log) Get(ctx context.Context, offset int64) (Record, error) {
	for record, err := range l.Read(ctx, offset) {
		return record, err
	}
	return Record{}, l.outOfRange(offset)
}
