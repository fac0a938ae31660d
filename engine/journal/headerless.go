package journal

import "ringlog/record"

// searchBytesMin is the least work that FindHeaderless may do, so that false batch headers do not end the search of a small frame.
const searchBytesMin = 16 << 20

// FindHeaderless returns the frames that lie entirely in data, which begins at a block. It needs only their last batches
// and their tables, whose lengths lead back to the start of a block. Nothing verifies those tables. The frames refer to data.
func FindHeaderless(data []byte) (frames []Frame) {
	budget := max(searchPassesMax*len(data), searchBytesMin)
	for at := 0; len(data)-at >= record.HeaderBytes && budget > 0; {
		batch := intactBatchAt(data[at:], &budget)
		if batch == nil {
			at++
			continue
		}
		at += len(batch)
		dataBytes := dataBytesOfTable(data[at:], at, batch.LastOffset(), &budget)
		if start := at - dataBytes - headerBytes; dataBytes > 0 && start >= 0 {
			rows, table := rowsAfter(data[start+headerBytes:], dataBytes)
			frames = append(frames, Frame{rows: rows})
			at, budget = at+len(table), budget-dataBytes // records can imitate many frames that overlap
		}
	}
	return frames
}

// dataBytesOfTable returns how much data a table at a position describes, or 0 if no table there ends with lastOffset.
// The number of rows is unknown, and the first rows can fit by chance, so the longest fit counts.
func dataBytesOfTable(table []byte, position int, lastOffset int64, budget *int) (dataBytes int) {
	c := rowCursor{rest: table}
	for sum := 0; *budget > 0; *budget -= rowBytesMin {
		var e Entry
		length, _ := c.row(&e)
		if c.bad || !e.sound() || length < record.HeaderBytes || length > uint64(frameBytesMax-sum) {
			break
		}
		if sum += int(length); e.LastOffset == lastOffset && (position-sum-headerBytes)%BlockBytes == 0 {
			dataBytes = sum
		}
	}
	return dataBytes
}
