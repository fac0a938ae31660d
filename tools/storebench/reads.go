package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	readRecordBytes = 256
	// loadRecords is the size of the batches that fill the log, and the default maximum of hashicorp/raft.
	loadRecords = 64
	// Reading the clock costs a noticeable part of a cached read, so only one read in timedEvery has its latency measured.
	timedEvery = 17
)

// A picker chooses the record of the nth read.
type picker func(random *rand.Rand, n, records int) int

func pickLast(_ *rand.Rand, _, records int) int        { return records - 1 }
func pickPrevious(_ *rand.Rand, n, records int) int    { return records - 1 - n%records }
func pickRandom(random *rand.Rand, _, records int) int { return random.IntN(records) }

func reads(name string, pick picker, logBytes int) workload {
	return workload{name: "1 reader, 256 B, " + name, logs: 1, recordBytes: readRecordBytes, pick: pick, records: logBytes / readRecordBytes}
}

// measureReads fills a log, reads it one record at a time, and checks each. It returns the same as measure.
func (o *options) measureReads(ctx context.Context, db database, w workload, payload []byte) (result, []int64, error) {
	record := func(index int) []byte {
		return payload[index*w.recordBytes%(len(payload)-w.recordBytes):][:w.recordBytes]
	}
	for first := 0; first < w.records; first += loadRecords {
		var batch [][]byte
		for i := first; i < min(first+loadRecords, w.records); i++ {
			batch = append(batch, record(i))
		}
		if err := db.load(ctx, first, batch); err != nil {
			return result{}, nil, err
		}
	}
	random := rand.New(rand.NewPCG(1, 1))
	start := time.Now().Add(o.warmUp)
	var latencies []time.Duration
	for n := 0; ctx.Err() == nil; n++ {
		var sent time.Time
		if n%timedEvery == 0 {
			sent = time.Now()
		}
		index := w.pick(random, n, w.records)
		value, err := db.get(ctx, index)
		if err != nil {
			return result{}, nil, err
		}
		if !bytes.Equal(value, record(index)) {
			return result{}, nil, fmt.Errorf("record %d has the wrong content", index)
		}
		if sent.Before(start) {
			continue
		}
		latencies = append(latencies, time.Since(sent))
		if elapsed := sent.Sub(start); elapsed > o.duration {
			slices.Sort(latencies)
			count := len(latencies)
			rate := float64((count-1)*timedEvery) / elapsed.Seconds()
			return result{RecordsPerSecond: rate, P50: latencies[count/2], P99: latencies[count*99/100]}, []int64{int64(w.records)}, nil
		}
	}
	return result{}, nil, ctx.Err()
}
