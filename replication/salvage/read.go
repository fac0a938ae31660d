package salvage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sort"

	"ringlog/engine/segment"
	"ringlog/record"
)

// Read returns the batches of an entry from offset on: about bytesMax, and at least one unless the entry ends.
func (s *Store) Read(id string, offset int64, bytesMax int) (Page, error) {
	for {
		h, err := s.find(id)
		if err != nil {
			return Page{}, err
		}
		if h.evicted() {
			return Page{}, h.errEvicted()
		}
		page, err := h.read(offset, bytesMax)
		// The files of an entry that was moved, dropped or evicted meanwhile would look like a gap.
		d := s.disks[h.disk]
		d.changing.Lock()
		now, _ := s.find(id)
		d.changing.Unlock()
		if now == h {
			return page, err
		}
	}
}

func (h *header) read(offset int64, bytesMax int) (Page, error) {
	page, bytes := Page{Next: max(offset, h.From)}, 0
	skipTo := func(offset int64) {
		if offset > page.Next {
			page.Gaps, page.Next = append(page.Gaps, Range{page.Next, offset}), offset
		}
	}
	visit := func(batch record.Batch, _ int64) error {
		if batch.LastOffset() < page.Next {
			return nil
		}
		if len(page.Batches) > 0 && bytes+len(batch) > bytesMax {
			return errStop
		}
		skipTo(batch.BaseOffset())
		if page.Next = batch.LastOffset() + 1; !batch.Control() && batch.RecordCount() > 0 {
			page.Batches, bytes = append(page.Batches, Batch{slices.Clone(batch), h.outcome(batch)}), bytes+len(batch)
		}
		return nil
	}
	index := h.Index[max(sort.Search(len(h.Index), func(i int) bool { return h.Index[i].Offset > page.Next })-1, 0):]
	for len(index) > 0 {
		start, limit := index[0], h.To
		if index = index[sort.Search(len(index), func(i int) bool { return index[i].File > start.File }):]; len(index) > 0 {
			limit = index[0].Offset
		}
		err := scanFile(filepath.Join(h.Directory, segment.FileName(start.File, segment.LogSuffix)), start.place, limit, visit)
		if errors.Is(err, errStop) {
			return page, nil
		} else if err != nil {
			return Page{}, fmt.Errorf("salvage: read entry %s: %w", h.ID, err)
		}
	}
	skipTo(h.To)
	page.End = true
	return page, nil
}
