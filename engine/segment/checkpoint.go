package segment

import "slices"

const (
	checkpointVersion = 3
	// checkpointVersionReplicated adds the high watermark. It is written only when a log has one, so that the
	// directory of a standalone broker stays readable by earlier releases.
	checkpointVersionReplicated = 4
	// checkpointVersionEpochs adds recent epochs. It is written only when a log has them, from feature level 3.
	checkpointVersionEpochs = 5
)

// Checkpoint is what one shard knew to be durable at one moment: where the
// recovery of each log begins, how far leftovers can lie, and where its journal
// begins.
//
//	16 B  store id · 8 B run
//	 8 B  journal's first sequence still needed · 8 B its virtual position in the ring
//	 8 B  highest sequence known to be flushed
//	 4 B  number of logs, then of each:
//	        16 B log id · 8 B generation · 8 B base offset of the segment
//	         8 B position in it · 8 B offset at that position · 8 B durable end
//	         8 B limit: the position that no write to that segment may pass
//	         1 B flags: bit 0 unproven · 8 B epochs known below this offset
//	         8 B last append · 8 B high watermark (from version 4)
//	         with flag bit 1 (version 5): 4 B number of epochs, then of each 4 B epoch · 8 B first offset
//
// Version 1 began with the number of logs and had no flags, version 2 no last append; they are read as zeros.
type Checkpoint struct {
	// Store is the secret of the data directory that every frame of the journal
	// bears.
	Store [16]byte
	// Run is that of the frames that may lie in the ring. It is durable here before
	// the run's first frame is written.
	Run uint64
	// From is the sequence of the first frame that some segment still needs, and
	// FromPosition where it begins: a virtual position, of which the ring has the
	// remainder by its size.
	From         uint64
	FromPosition int64
	// Flushed is the highest sequence known to be flushed: a frame from From up to
	// it that is missing is corruption.
	Flushed uint64
	// Journaling says that frames may follow. It is stored in the lowest bit of FromPosition, which is block-aligned and
	// which no release uses for recovery.
	Journaling bool `json:",omitempty"`
	Logs       []CheckpointLog
}

// NeedsJournal reports whether the shard's journal may hold batches that the segments lack.
func (p *Checkpoint) NeedsJournal() bool { return p.Journaling || p.Run > 0 && p.From <= p.Flushed }

// CheckpointLog is one log of a Checkpoint.
type CheckpointLog struct {
	LogID    [16]byte
	Gen      uint64
	Segment  int64
	Position int64 // a batch boundary; everything below it was durable
	Offset   int64 // of the batch that begins at Position
	Durable  int64 // the log's durable end; an end below it is corruption, never a torn tail
	Limit    int64
	// Unproven: a damaged frame of the journal may have held the log's last batches.
	// Such a log is fenced when it is opened.
	Unproven bool
	// EpochsBelow: the manifest has every leader epoch of the batches below this offset. A
	// batch's own word on its epoch is outside its checksum.
	EpochsBelow int64
	// AppendedMillis is the broker's clock at the last append to the segment, 0 when it is not known. The
	// manifest says it only of segments that are complete.
	AppendedMillis int64
	// HighWatermark is a lower bound of a replicated log's high watermark; 0 for other logs.
	HighWatermark int64 `json:",omitempty"`
	// Recent is nil if only the batches have the epochs from EpochsBelow on.
	Recent *RecentEpochs `json:",omitempty"`
}

const (
	checkpointHeadBytes  = 16 + 4*8
	checkpointLogBytes1  = 16 + 6*8                    // of version 1
	checkpointLogBytes2  = checkpointLogBytes1 + 1 + 8 // flags and epochs
	checkpointLogBytes   = checkpointLogBytes2 + 8     // last append
	checkpointUnproven   = 1 << 0
	checkpointRecent     = 1 << 1
	checkpointJournaling = 1 << 0 // of the position
)

// Encode returns the file.
func (p *Checkpoint) Encode() []byte {
	body := make([]byte, 0, checkpointHeadBytes+4+len(p.Logs)*checkpointLogBytes)
	body = append(body, p.Store[:]...)
	body = appendInt64(body, int64(p.Run))
	body = appendInt64(body, int64(p.From))
	position := p.FromPosition
	if p.Journaling {
		position |= checkpointJournaling
	}
	body = appendInt64(body, position)
	body = appendInt64(body, int64(p.Flushed))
	body = appendCount(body, len(p.Logs))
	version := p.version()
	for i := range p.Logs {
		body = p.Logs[i].append(body)
		if version >= checkpointVersionReplicated {
			body = appendInt64(body, p.Logs[i].HighWatermark)
		}
		if recent := p.Logs[i].Recent; recent != nil {
			body = appendEpochs(body, recent.Epochs)
		}
	}
	return AppendStored(nil, KindCheckpoint, version, body)
}

// version returns the lowest version that can hold p.
func (p *Checkpoint) version() uint16 {
	switch {
	case slices.ContainsFunc(p.Logs, func(l CheckpointLog) bool { return l.Recent != nil }):
		return checkpointVersionEpochs
	case slices.ContainsFunc(p.Logs, func(l CheckpointLog) bool { return l.HighWatermark > 0 }):
		return checkpointVersionReplicated
	}
	return checkpointVersion
}

func (l *CheckpointLog) append(body []byte) []byte {
	body = append(body, l.LogID[:]...)
	body = appendInt64(body, int64(l.Gen))
	body = appendInt64(body, l.Segment)
	body = appendInt64(body, l.Position)
	body = appendInt64(body, l.Offset)
	body = appendInt64(body, l.Durable)
	body = appendInt64(body, l.Limit)
	flags := byte(0)
	if l.Unproven {
		flags |= checkpointUnproven
	}
	if l.Recent != nil {
		flags |= checkpointRecent
	}
	return appendInt64(appendInt64(append(body, flags), l.EpochsBelow), l.AppendedMillis)
}

// DecodeCheckpoint reads what Encode wrote, and versions 1 and 2. The error is
// ErrNewerFormat or a *CorruptError.
func DecodeCheckpoint(file []byte) (*Checkpoint, error) {
	c, err := openStored(file, KindCheckpoint, checkpointVersionEpochs)
	if err != nil {
		return nil, err
	}
	return decodeCheckpoint(&c)
}

func decodeCheckpoint(c *cursor) (*Checkpoint, error) {
	p, logBytes := new(Checkpoint), checkpointLogBytes1
	if c.version > 1 {
		if logBytes = checkpointLogBytes2; c.version > 2 {
			logBytes = checkpointLogBytes
		}
		p.Store = c.id("store id")
		p.Run = uint64(c.int64("run"))
		p.From = uint64(c.int64("journal from"))
		position := c.int64("journal position")
		p.FromPosition, p.Journaling = position&^checkpointJournaling, position&checkpointJournaling != 0
		p.Flushed = uint64(c.int64("journal flushed"))
		if p.FromPosition < 0 {
			c.fail("the journal begins at a negative position")
		}
	}
	p.Logs = make([]CheckpointLog, c.count("logs", logBytes))
	for i := range p.Logs {
		l := &p.Logs[i]
		c.element("log", i)
		l.take(c)
		hasRecent := false
		if c.version > 1 {
			flags := c.uint8("flags")
			if c.version >= checkpointVersionEpochs {
				hasRecent, flags = flags&checkpointRecent != 0, flags&^checkpointRecent
			}
			if flags&^checkpointUnproven != 0 {
				c.fail("unknown flags")
			}
			l.Unproven = flags&checkpointUnproven != 0
			l.EpochsBelow = c.int64("epochs below")
		}
		if c.version > 2 {
			l.AppendedMillis = c.millis("last append")
		}
		if c.version >= checkpointVersionReplicated {
			l.HighWatermark = c.int64("high watermark")
		}
		if hasRecent {
			l.Recent = c.recentEpochs(l.EpochsBelow)
		}
	}
	if err := c.end(); err != nil {
		return nil, err
	}
	return p, nil
}

// take reads the fields that every version has.
func (l *CheckpointLog) take(c *cursor) {
	l.LogID = c.id("log id")
	l.Gen = uint64(c.int64("generation"))
	l.Segment = c.int64("segment")
	l.Position = c.int64("position")
	l.Offset = c.int64("offset")
	l.Durable = c.int64("durable end")
	l.Limit = c.int64("limit")
	if l.Segment < 0 || l.Position < 0 || l.Offset < l.Segment || l.Durable < l.Offset || l.Limit < l.Position {
		c.fail("positions contradict each other")
	}
}
