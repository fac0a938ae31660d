package client

import (
	"bytes"
	"cmp"
	"time"

	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// decodeJobs returns the locked records of a delivery. A corrupt batch costs only its own jobs: undecodable has their
// offsets, and err the first cause.
func decodeJobs(d *wire.Delivery) (jobs, undecodable []Job, err error) {
	reader := record.Reader{DecompressedBytesMax: record.DecompressedBytesLimit}
	defer reader.Close()
	locked := d.Locked
	jobs = make([]Job, 0, lockedCount(d))
	for rest := d.Batches; len(rest) > 0 && len(locked) > 0; {
		batch, after, failure := record.Next(rest)
		if failure != nil { // the next batch cannot be found
			err = cmp.Or(err, failure)
			break
		}
		rest = after
		if failure = batch.Check(); failure != nil {
			err = cmp.Or(err, failure)
			continue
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
		err = cmp.Or(err, reader.Err())
	}
	if err != nil {
		undecodable = missingJobs(d, jobs)
	}
	return jobs, undecodable, err
}

// lockedCount returns how many records a delivery has locked, but no more than its bytes can plausibly hold.
func lockedCount(d *wire.Delivery) (count int) {
	for _, l := range d.Locked {
		count += int(min(max(l.Last-l.First+1, 0), workerJobsMax))
	}
	return min(count, len(d.Batches)/8)
}

// missingJobs returns a job without content for each locked offset that jobs lacks.
func missingJobs(d *wire.Delivery, jobs []Job) (missing []Job) {
	for _, l := range d.Locked {
		for offset := l.First; offset <= l.Last && len(missing) < 2*workerJobsMax; offset++ {
			if len(jobs) > 0 && jobs[0].Offset == offset {
				jobs = jobs[1:]
			} else {
				missing = append(missing, Job{Record{Topic: d.Topic, Partition: d.Partition.Number, Offset: offset}, int(l.Count)})
			}
		}
	}
	return missing
}

func copyRecord(r *record.Record) Record {
	out := Record{Offset: r.Offset, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: time.UnixMilli(r.Timestamp)}
	headers := r.Headers()
	for h, ok := headers.Next(); ok; h, ok = headers.Next() {
		out.Headers = append(out.Headers, Header{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	return out
}
