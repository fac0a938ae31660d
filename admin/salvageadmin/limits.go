package salvageadmin

import (
	"errors"
	"fmt"
)

// The approximate memory of a decoded header, of an entry of a map such as recordSet, and of an identity in a slice.
const headerBytes, mapEntryBytes, identityBytes = 64, 192, 64

var errLimit = errors.New("this needs more memory than a broker allows, so use the command line")

// Limits bound the memory of an export or replay that runs inside a broker. Zero means no limit.
type Limits struct {
	// RecordBytes and BatchBytes apply after decompression.
	RecordBytes, BatchBytes int
	// IndexBytes applies to each of the indexes that find the duplicates in a partition.
	IndexBytes int
}

func (l Limits) checkIndex(bytes int) error {
	if l.IndexBytes > 0 && bytes > l.IndexBytes {
		return fmt.Errorf("too many records to check for duplicates: %w", errLimit)
	}
	return nil
}
