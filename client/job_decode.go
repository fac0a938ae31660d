package client

import (
	"bytes"
	"time"

	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// decodeJobs returns the locked records of a delivery. After an error it returns those before the corrupt batch.
func decodeJobs(d *wire.Delivery) (jobs []Job, err error) {
	reader := record.Reader{DecompressedBytesMax: record.DecompressedBytesLimit}
	defer reader.Close()
	locked := d.Locked
	for rest := d.Batches; len(rest) > 0 && len(locked) > 0; {
		var batch record.Batch
		if batch, rest, err = record.Next(rest); err == nil {
			err = batch.Check()
		}
		if err != nil {
			return jobs, err
		}
		for reader.Reset(batch); len(locked) > 0 && reader.Next(); {
			r := reader.Record()
			for len(locked) > 0 && locked[0].Last < r.Offset {
				locked = locked[1:]
			}
			if len(locked) > 0 && locked[0].First <= r.Offset {
				job := Job{copyRecord(r), int(locked[0].Count)}
				job.Topic, job.Partition, job.AppendTime = d.Topic, d.Partition.Number, batch.LogAppendTime()
				jobs = append(jobs, job)
			}
		}
		if err = reader.Err(); err != nil {
			return jobs, err
		}
	}
	return jobs, nil
}

func copyRecord(r *record.Record) Record {
	out := Record{Offset: r.Offset, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: time.UnixMilli(r.Timestamp)}
	headers := r.Headers()
	for h, ok := headers.Next(); ok; h, ok = headers.Next() {
		out.Headers = append(out.Headers, Header{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	return out
}
