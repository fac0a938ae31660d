package engine

import (
	"errors"

	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
)

// ring is what was found of one shard's journal.
type ring struct {
	shard      int
	checkpoint segment.Checkpoint
	known      bool // the checkpoint could be read
	frames     []journal.Frame
	found      []journal.Found
	rescued    []journal.Frame // with a corrupt header or table; only for salvage
	headerless []journal.Frame // found by their tables; only for a kept file
	verdict    journal.Verdict
	headless   bool // its head is damaged
	corrupt    bool // so is the header of a frame, which lies in one sector and cannot tear
	truncated  bool // the file is shorter than its head says
	hasFrames  bool // of any lap
}

// incomplete reports whether the file has lost its end or all of its content, as in an interrupted copy. No crash does
// that: a journal gets its name after it is complete.
func (r *ring) incomplete() bool { return r.truncated || r.headless && !r.hasFrames }

// mute says that nobody knows which frames are of this store: whatever the ring had is lost.
func (r *ring) mute() bool { return r.checkpoint.Store == [16]byte{} }

// read finds the frames that are still needed, and judges them.
func (r *ring) read(j *job) error {
	file, size, err := j.open(segment.JournalName(r.shard), disk.ReadOnly)
	if err != nil {
		return err
	}
	if err = r.readHead(j, file, size); err == nil {
		err = r.readFrames(j, file, size)
	}
	if closeErr := j.close(file); err == nil {
		err = closeErr
	}
	if err != nil {
		return err
	}
	p := &r.checkpoint
	r.verdict = journal.Judge(r.found, journal.Trim{Run: p.Run, From: p.From, Flushed: p.Flushed}, r.known)
	return nil
}

// readHead learns the store id from the ring when the checkpoint cannot tell it.
func (r *ring) readHead(j *job, file disk.File, size int64) error {
	block := disk.AlignedBytes(segment.RingHeadBytes)
	if _, err := j.readAll(file, block, 0); err != nil {
		return err
	}
	head, err := segment.DecodeRing(block)
	if errors.Is(err, ErrCorrupt) {
		j.shard.logger.Error("the commit journal header is damaged", "shard", r.shard, "error", err)
		r.headless = true
		if r.checkpoint.Store != [16]byte{} {
			return nil
		}
		_, err = j.readAll(file, block, segment.RingHeadBytes)
		r.checkpoint.Store, _ = journal.StoreOf(block)
		return err
	}
	r.truncated = err == nil && size < segment.RingHeadBytes+head.Bytes
	if err == nil && !r.known {
		r.checkpoint.Store = head.Store
	}
	return err
}

// readFrames looks for frames at every block: behind a damaged one the next is
// somewhere.
func (r *ring) readFrames(j *job, file disk.File, size int64) error {
	window := disk.AlignedBytes(int(min(plan.RoundUp(size), ringReadBytes)))
	var gaps gapFinder
	gaps.begin(segment.RingHeadBytes)
	for at := int64(segment.RingHeadBytes); at < size; {
		data := window[:min(int64(len(window)), plan.RoundUp(size-at))]
		if err := j.readPieces(file, data, at); err != nil {
			return err
		}
		next := 0
		for next < len(data) {
			f, err := journal.Skim(data[next:], r.checkpoint.Store)
			var short *journal.ShortError
			if errors.As(err, &short) && next > 0 && short.Bytes <= len(window) {
				break // the window goes on from here
			}
			if errors.Is(err, segment.ErrNewerFormat) {
				return err
			}
			if err != nil && short == nil && (f.Bytes() == 0 || !r.isStale(&f)) && journal.Resembles(data[next:], r.checkpoint.Store) {
				if f.Bytes() == 0 && next > 0 {
					break // its length is unknown, so it gets a whole window
				}
				rescued := journal.Rescue(data[next:])
				r.rescued = append(r.rescued, rescued.Clone())
				r.corrupt = r.corrupt || f.Bytes() == 0
			}
			if !gaps.open && at+int64(next) == r.firstNeeded(size) { // the frame before it may be corrupt too
				gaps.begin(at + int64(next))
			}
			switch {
			case err == nil && r.mayPrecede(&f):
				gaps.begin(at + int64(next+f.Bytes()))
			case err == nil:
				gaps.end()
			default:
				gaps.skip(at+int64(next), data[next:])
			}
			if f.Bytes() == 0 {
				next += plan.BlockBytes
				continue
			}
			r.hasFrames = true
			r.keep(&f)
			if err == nil {
				next += f.Bytes()
			} else {
				next += plan.BlockBytes // its table is damaged: a frame of another lap may begin inside
			}
		}
		at += int64(next)
	}
	return r.readGaps(j, file, &gaps, window)
}

// isStale reports whether the checkpoint has given up a frame whose header is intact.
func (r *ring) isStale(f *journal.Frame) bool {
	p := &r.checkpoint
	return r.known && (f.Run < p.Run || f.Run == p.Run && f.Sequence < p.From)
}

// keep takes a frame that can matter. It refers to memory that is read into again, so
// what is kept is a copy. Of the others, half of the ring or more, nobody looks at the batches.
func (r *ring) keep(f *journal.Frame) {
	if r.isStale(f) {
		return
	}
	kept := f.Clone()
	r.found = append(r.found, journal.Found{Run: f.Run, Sequence: f.Sequence, Flushed: f.Flushed, From: f.From, Whole: kept.Whole()})
	r.frames = append(r.frames, kept)
}

// spares says whether the damaged frames are there, with tables that do not name
// the log.
func (r *ring) spares(damage journal.Range, g *logReplay) bool {
	left := damage.To - damage.From
	for _, i := range r.verdict.Take {
		if f := &r.frames[i]; f.Sequence >= damage.From && f.Sequence < damage.To && f.Len() > 0 {
			left--
		}
	}
	if left > 0 {
		return false
	}
	for i := range g.entries {
		if e := &g.entries[i]; e.at.ring == r && e.at.sequence >= damage.From && e.at.sequence < damage.To && !e.whole {
			return false
		}
	}
	return true
}
