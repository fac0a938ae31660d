package engine

import (
	"errors"
	"hash/crc32"
	"io/fs"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// pair is a small file that is replaced again and again (log.meta, a checkpoint), and
// the one beside it, with segment.NewSuffix, that takes the next content. The two are exchanged,
// so replacing asks the file system for nothing that it has not promised before and works on
// a disk that is full to the last block, as often as it must (rule 8). A rename over the
// first one, which is what is left where names cannot be exchanged, gives the old blocks back
// each time and then has to find new ones.
//
//	name      ──▶ content          name      ──▶ next content
//	name.new  ──▶ spare       ─▶   name.new  ──▶ content, spare from now on
//
// It belongs to whoever holds the lock of the file: metaLock, or checkpointer.lock.
type pair struct {
	directory, name string
	there           bool  // the file is
	swapped         bool  // the exchange, or the rename, may not be durable: what is spare may be the content after a crash
	doubted         bool  // nor will it be: what should have made it so has failed (rule 13)
	bytes, spare    int64 // sizes of the two files, as far as they are known

	version uint64          // rises at the beginning and at the end of each replace
	seen    disk.FileStatus // what the first check since the last replace has found
	digest  digest          // of the content; zero if that is unknown
}

// digest identifies the content of a pair. The file can be longer, because a spare never shrinks.
type digest struct {
	bytes int
	sum   uint32
}

func digestOf(content []byte) digest { return digest{len(content), crc32.ChecksumIEEE(content)} }

// begins reports whether file begins with the content.
func (d digest) begins(file []byte) bool {
	return len(file) >= d.bytes && digestOf(file[:d.bytes]) == d
}

func (p *pair) path() string      { return p.directory + "/" + p.name }
func (p *pair) sparePath() string { return p.path() + segment.NewSuffix }

// tampered reports whether another program may have removed or changed the file. status is from a Stat that began at version.
func (p *pair) tampered(status disk.FileStatus, version uint64) bool {
	switch replacing := version%2 == 1; {
	case replacing || version != p.version:
		return false
	case status.Err != nil:
		return isMissing(status.Err)
	case p.seen.Path == "":
		p.seen = status
	}
	return status != p.seen || status.Bytes == 0
}

// settle makes the last replace durable: until then a crash may bring back what was there before.
func (p *pair) settle(j *job) error {
	if !p.swapped || j.shard.faults.skipDirectorySync.on() {
		return nil
	}
	err := j.simple(disk.SyncDirectory, p.directory)
	p.synced(err)
	return err
}

// synced takes the end of a sync of the directory since the last replace.
func (p *pair) synced(err error) {
	switch {
	case err == nil:
		p.swapped, p.doubted = false, false
	case !isShortage(err):
		p.doubted = true
	}
}

// openSpare opens the second file, made if need be. One that may be the content after a crash is
// never written to: it gives up its name for a new one.
func (p *pair) openSpare(j *job) (disk.File, error) {
	if p.swapped && p.doubted {
		if err := j.simple(disk.Unlink, p.sparePath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		p.swapped, p.doubted, p.spare = false, false, 0
	}
	if err := p.settle(j); err != nil {
		return 0, err
	}
	file, size, err := j.open(p.sparePath(), disk.Create)
	if err == nil {
		p.spare = size
	}
	return file, err
}

// prepare sees that the next content may have so many bytes on a disk that is full by then.
func (p *pair) prepare(j *job, bytes int64) error {
	if p.spare >= bytes {
		return nil
	}
	file, err := p.openSpare(j)
	if err != nil {
		return err
	}
	if p.spare < bytes {
		op := disk.Operation{Kind: disk.Preallocate, File: file, Offset: p.spare, Length: roundUp(bytes) - p.spare}
		err = j.do(&op)
	}
	if closeErr := j.close(file); err == nil {
		err = closeErr
	}
	if err == nil {
		p.spare = max(p.spare, roundUp(bytes))
	}
	return err
}

// replace puts content, whole blocks, in the place of the file, so that a crash leaves the old or the new
// whole. Whoever builds on it syncs the directory, by settle or by itself and then synced.
func (p *pair) replace(j *job, content []byte) error {
	p.version++
	p.seen, p.digest = disk.FileStatus{}, digest{}
	defer func() { p.version++ }()
	file, err := p.openSpare(j)
	if err != nil {
		return err
	}
	data := j.shard.scratch.take(len(content))
	copy(data, content)
	err = j.writeAll(file, data, 0)
	if err == nil { // else the write may still be under way
		defer j.shard.scratch.give(data)
	}
	if err == nil && !j.shard.faults.skipFileFlush.on() {
		err = j.flush(file)
	}
	if closeErr := j.close(file); err == nil {
		err = closeErr
	}
	if err != nil {
		return err
	}
	written := max(p.spare, int64(len(data)))
	if p.there {
		if err = j.exchange(p.sparePath(), p.path()); err == nil {
			p.swapped = true
			p.bytes, p.spare, p.digest = written, p.bytes, digestOf(content)
			return nil
		}
		if !errors.Is(err, errNotSupported) && !errors.Is(err, fs.ErrNotExist) { // another program may have removed the file
			p.swapped = !isShortage(err) // it may have happened
			p.doubted = p.swapped
			return err
		}
	}
	if err = j.rename(p.sparePath(), p.path()); err == nil {
		p.swapped = true // nor is this durable before the directory is
		p.there, p.bytes, p.spare, p.digest = true, written, 0, digestOf(content)
	}
	return err
}
