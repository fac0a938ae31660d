package main

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ringlog/engine/journal"
	"ringlog/engine/segment"
)

// The explorer finds the copies of an entry by searching the nodes' files for its mark. It does not ask the broker.

const markPrefix, markSuffix = "~mark", "~"

func (m mark) String() string { return fmt.Sprint(markPrefix, int(m), markSuffix) }

// eachMark calls found with every mark in data and the position that follows it.
func eachMark(data []byte, found func(m mark, end int)) {
	for at := 0; ; {
		i := bytes.Index(data[at:], []byte(markPrefix))
		if i < 0 {
			return
		}
		at += i + len(markPrefix)
		digits, _, complete := bytes.Cut(data[at:min(at+8, len(data))], []byte(markSuffix))
		if number, err := strconv.ParseUint(string(digits), 10, 31); complete && err == nil {
			found(mark(number), at+len(digits)+len(markSuffix))
		}
	}
}

func (set marks) addAll(data []byte) { eachMark(data, func(m mark, _ int) { set[m] = true }) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// eachBatch walks a segment file. It ends at unused space, or at the older batches of a recycled file.
func eachBatch(path string, visit func(batch []byte, position int, intact bool)) {
	const headerBytes, lengthEnd, crcEnd = 61, 12, 21
	data, _ := os.ReadFile(path) // a running broker may have removed it
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	next, _ := strconv.ParseUint(name, 10, 64)
	for at := 0; at+headerBytes <= len(data); {
		base, size := binary.BigEndian.Uint64(data[at:]), lengthEnd+int(binary.BigEndian.Uint32(data[at+8:]))
		if base < next || size < headerBytes || at+size > len(data) {
			return
		}
		batch := data[at : at+size]
		visit(batch, at, crc32.Checksum(batch[crcEnd:], castagnoli) == binary.BigEndian.Uint32(batch[crcEnd-4:]))
		at, next = at+size, base+1
	}
}

// eachJournalEntry walks the frames of a journal, staging or spill file, including those of earlier runs and laps.
func eachJournalEntry(path string, visit func(entry journal.Entry, batches []byte)) {
	data := usedPart(path)
	for at := 0; at < len(data); at += journal.BlockBytes {
		store, _ := journal.StoreOf(data[at:])
		frame, err := journal.Skim(data[at:], store)
		for i := 0; err == nil && i < frame.Len(); i++ {
			entry, batches, _ := frame.At(i)
			visit(entry, batches)
		}
	}
}

func glob(elements ...string) []string {
	paths, _ := filepath.Glob(filepath.Join(elements...)) // the patterns are valid
	return paths
}

// logsOf returns the directories on a disk that hold a replica of the partition, or of any partition of the offsets topic.
func logsOf(disk string, p partition) []string {
	label := []byte(p.topic + "-")
	if p != offsetsLog {
		label = []byte(p.String())
	}
	return slices.DeleteFunc(glob(disk, "logs", strings.Repeat("?", 32)), func(dir string) bool {
		manifest, _ := os.ReadFile(filepath.Join(dir, manifestFile))
		return !bytes.Contains(manifest, label)
	})
}

// corruptOn returns the marks in the corrupt batches of a disk's replicas.
func corruptOn(disk string) marks {
	corrupt := marks{}
	for _, path := range glob(disk, "logs", strings.Repeat("?", 32), "*.log") {
		eachBatch(path, func(batch []byte, _ int, intact bool) {
			if !intact {
				corrupt.addAll(batch)
			}
		})
	}
	return corrupt
}

// generationOf returns 0 if a log's manifest is unreadable. A truncation makes the remaining records durable in the segments
// and raises the generation, which voids the earlier journal entries.
func generationOf(log string) uint64 {
	data, _ := os.ReadFile(filepath.Join(log, manifestFile))
	if manifest, err := segment.DecodeManifest(data); err == nil {
		return manifest.Gen
	}
	return 0
}

// copiesOn returns what a disk holds. A journal keeps stale bytes, so it counts only for the marks that journaled
// accepts. That gets the directory of the log for which they were written.
func copiesOn(disk string, journaled func(m mark, log string) bool) marks {
	found, generations := marks{}, map[string]uint64{}
	for _, path := range slices.Concat(glob(disk, "logs", strings.Repeat("?", 32), "*.log"), glob(disk, "logs", "*.salvage*", "*.log")) {
		eachBatch(path, func(batch []byte, _ int, intact bool) {
			if intact {
				found.addAll(batch)
			}
		})
	}
	for _, path := range slices.Concat(glob(disk, "logs", "*.journal"), glob(disk, "logs", "*.stage"), glob(disk, "logs", "*.spill")) {
		kept := strings.HasPrefix(filepath.Base(path), "kept-") // for the operator, not for a replay
		eachJournalEntry(path, func(entry journal.Entry, batches []byte) {
			log := filepath.Join(disk, "logs", hex.EncodeToString(entry.LogID[:]))
			if _, known := generations[log]; !known {
				generations[log] = generationOf(log)
			}
			eachMark(batches, func(m mark, _ int) {
				if !found[m] && (kept || entry.Gen >= generations[log]) && journaled(m, log) {
					found[m] = true
				}
			})
		})
	}
	found.addAll(intactMetadata(disk))
	return found
}

var flippedMark = regexp.MustCompile(markPrefix + `\d+\x7f`)

// intactMetadata returns a disk's metadata file, or nothing if the last bit of a mark is flipped: a node uses all or none of it.
func intactMetadata(disk string) []byte {
	if data := usedPart(filepath.Join(disk, metadataFile)); !flippedMark.Match(data) {
		return data
	}
	return nil
}

// copies returns what the nodes hold, also on their unmounted disks. Snapshots do not count.
func (r *run) copies(nodes []*node) marks {
	return r.copiesOnDisks(nodes, func(n *node) []string { return slices.Concat(n.paths(""), glob(n.dir, "*"+unmountedSuffix)) })
}

// mountedCopies leaves out the unmounted disks, which compaction cannot reach.
func (r *run) mountedCopies(nodes []*node) marks {
	return r.copiesOnDisks(nodes, func(n *node) []string { return n.paths("") })
}

func (r *run) copiesOnDisks(nodes []*node, disks func(*node) []string) marks {
	all := marks{}
	for _, n := range nodes {
		for _, disk := range disks(n) {
			logs := map[partition][]string{}
			maps.Copy(all, copiesOn(disk, func(m mark, log string) bool {
				if int(m) >= len(r.ledger.entries) || n.spoiled[m] {
					return false
				}
				p := r.ledger.entries[m].partition
				if _, known := logs[p]; !known {
					logs[p] = logsOf(disk, p)
				}
				return slices.Contains(logs[p], log) // not a former replica of the partition
			}))
		}
	}
	return all
}

// addTree adds the marks in all files below a directory.
func (set marks) addTree(elements ...string) {
	_ = filepath.WalkDir(filepath.Join(elements...), func(path string, file fs.DirEntry, err error) error {
		if err == nil && !file.IsDir() {
			set.addAll(usedPart(path))
		}
		return nil
	})
}
