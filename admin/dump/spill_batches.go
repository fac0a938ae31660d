package dump

import (
	"strings"

	"ringlog/engine/journal"
	"ringlog/engine/segment"
	"ringlog/meta"
	"ringlog/record"
)

// SpillBatches visits the intact batches of a spill or a kept file, also in and after corrupt frames, until visit returns false.
// log is a log id, with the prefix "unverified:" if that is a guess. The position of a batch is that of its frame. The error
// names the first corrupt frame.
func (s *Store) SpillBatches(name string, visit func(log string, at Located) bool) (damage error) {
	content, err := s.readFile(name)
	if err != nil {
		return err
	}
	store, ok := journal.StoreOf(content) // the file may have been copied elsewhere
	if !ok {
		store, _ = s.StoreID()
	}
	for at := 0; at < len(content); {
		frame, err := journal.Parse(content[at:], store)
		if damage == nil && (err != nil || !frame.Whole()) {
			damage = &segment.CorruptError{File: name, Offset: int64(at), Reason: "the frame is corrupt; only intact batches are shown"}
		}
		length := max(frame.Bytes(), journal.BlockBytes)
		if err != nil && journal.Resembles(content[at:], store) {
			rescued := journal.Rescue(content[at:])
			frame = rescued.Clone()
		}
		for k := range frame.Len() {
			entry, _, _ := frame.At(k)
			data, proven := frame.Intact(k)
			log := meta.LogID(entry.LogID).String()
			if !proven || strings.HasPrefix(name, keptPrefix+"doubtful-") {
				log = "unverified:" + log
			}
			for batch, rest, err := record.Next(data); err == nil; batch, rest, err = record.Next(rest) {
				if !visit(log, Located{Batch: batch, File: name, Position: int64(at)}) {
					return damage
				}
			}
		}
		at += length
	}
	return damage
}
