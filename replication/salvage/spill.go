package salvage

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"

	"ringlog/engine/journal"
	"ringlog/record"
)

// spillSuffix follows the path of a log's directory in the name of its spill: the file with the commit journal's entries
// that the engine could not replay into a failed or incomplete log.
const spillSuffix = ".spill"

// readSpill returns the intact batches of a spill in offset order. It takes the newest generation, and none below
// generationMin, because a truncation has removed the records of older ones.
func readSpill(path string, generationMin uint64) (batches []record.Batch, err error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for len(content) > 0 {
		store, _ := journal.StoreOf(content)
		frame, err := journal.Parse(content, store)
		if err != nil {
			content = content[min(blockBytes, len(content)):] // frames begin at blocks
			continue
		}
		for i := range frame.Len() {
			entry, data, _ := frame.At(i)
			if entry.Gen > generationMin {
				batches, generationMin = nil, entry.Gen
			}
			for entry.Gen == generationMin {
				batch, rest, err := record.Next(data)
				if err != nil {
					break
				}
				if data = rest; batch.Check() == nil {
					batches = append(batches, batch)
				}
			}
		}
		content = content[frame.Bytes():]
	}
	slices.SortStableFunc(batches, func(a, b record.Batch) int { return cmp.Compare(a.BaseOffset(), b.BaseOffset()) })
	return batches, err
}
