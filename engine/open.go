package engine

import (
	"errors"
	"fmt"
	"io/fs"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// manifestBytesMax bounds what is read as log.meta: a million segments.
const manifestBytesMax = 64 << 20

// openLog opens a log that is here, or, when create is set, makes it.
func (s *shard) openLog(j *job, spec LogSpec, create bool) (*Log, error) {
	if s.closing {
		return nil, ErrClosed
	}
	if s.err != nil {
		return nil, fmt.Errorf("%w: %w", ErrPoisoned, s.err)
	}
	if l, ok := s.names[spec.ID]; ok {
		if create {
			return l, nil
		}
		return nil, fmt.Errorf("engine: %s is open already", l.label)
	}
	if s.opening[spec.ID] {
		return nil, fmt.Errorf("engine: %s is being opened, created or deleted", spec.Label)
	}
	if spec.LastCopy && s.surveys[spec.ID] == nil { // otherwise startup has just read the manifest
		s.opening[spec.ID] = true
		err := s.rebuildManifest(j, spec)
		if delete(s.opening, spec.ID); err != nil {
			return nil, fmt.Errorf("engine: open %s (%s): %w", spec.Label, spec.ID, err)
		}
	}
	if s.engine.registry.unreplayed(spec.ID) != nil {
		if err := s.replayJournalLate(j, spec.ID); err != nil {
			return nil, fmt.Errorf("engine: open %s (%s), of which the commit journal had records: %w", spec.Label, spec.ID, err)
		}
	}
	s.opening[spec.ID] = true
	defer delete(s.opening, spec.ID)

	l := &Log{
		id: spec.ID, label: spec.Label, engine: s.engine, shard: s, directory: spec.ID.String(),
		config: spec.Config.withDefaults(), replica: spec.Replica, plain: spec.Plain, epochLead: -1, space: logSpace{coordinator: spec.Coordinator},
	}
	l.acceptsEnd = spec.acceptEnd
	l.topic = topicMeter(spec.Label)
	l.replica.SetMirroredBelow(l.config.MirroredBelow)
	l.meta = pair{directory: l.directory, name: segment.ManifestName}
	began := s.options.Monotonic()
	l.hold(holdJob)
	s.loads.logs.push(l)
	err := l.open(j, create)
	s.loads.logs.remove(l)
	l.release(holdJob)
	if err == nil && s.err != nil { // it has failed meanwhile
		err = fmt.Errorf("%w: %w", ErrPoisoned, s.err)
	}
	if err == nil {
		if err = s.volume.checkEnd(l); err != nil && s.volume.err() == nil {
			outdated := err
			s.volume.life.Load().outdated.Store(&outdated)
		}
	}
	if err == nil {
		err = s.settleLeftovers(l)
	}
	if err != nil {
		s.openedBefore[l.id] = true
		l.closeWith(endClose, ErrClosed)
		l.giveUp(j)
		s.retire(l)
		_ = l.replica.Restore(nil) // frees what it has loaded, because it gets no EventClosing
		return nil, fmt.Errorf("engine: open %s (%s): %w", l.label, l.id, err)
	}
	if s.volume.err() == nil { // otherwise another copy of the disk may be mounted next
		s.volume.ends.Delete(l.id)
	}
	s.counters.recoveredNanos.Add(int64(s.options.Monotonic() - began))
	l.HoldCompaction(spec.HoldCompaction)
	l.fileCheck.at = s.now
	s.attach(l)
	l.home.Store(int32(s.number))
	l.holder.Store(int32(s.number))
	s.engine.registry.add(l)
	l.opened(spec.Replicated)
	l.recall()
	s.indexes.addLog(l)
	if l.config.Compact {
		s.cleaner.arm()
	}
	return l, nil
}

// opened introduces the recovered log to its replica.
func (l *Log) opened(replicated bool) {
	l.highWatermark, l.startDurable = l.start, l.start
	l.trimmed.start.offset, l.trimmed.end.offset = l.start, l.next.offset // quiet from the beginning, for programs that end soon
	opened := Event{Kind: EventOpened}
	if r := &l.replication; replicated {
		r.enabled, r.role = true, Role{Kind: RoleFollower, Epoch: -1}
		opened.Role = &r.role
		if last := l.shard.checkpointer.entryOf(l.id); last.Gen == l.gen {
			l.highWatermark = max(l.start, min(last.HighWatermark, l.durable))
		}
		defer l.publishState()
	}
	l.step(opened)
	l.step(Event{Kind: EventConfigured, Relaxed: l.config.relaxed()})
	if quarantine := l.quarantine; quarantine != nil {
		l.fail(quarantine)
	}
	l.noteStored()
	l.publish()
}

// open reads the manifest and recovers, or creates.
func (l *Log) open(j *job, create bool) error {
	if known := l.shard.takeSurvey(l.id); known != nil {
		l.meta.there, l.meta.bytes, l.meta.digest = true, known.bytes, known.digest
		return l.recover(j, known.manifest, known.entries)
	}
	content, err := j.readFile(l.directory+"/"+segment.ManifestName, manifestBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		if err := l.mayCreate(j, create); err != nil {
			return err
		}
		return l.create(j)
	}
	if err != nil {
		return err
	}
	m, err := segment.DecodeManifest(content)
	if err != nil {
		return err
	}
	l.meta.there, l.meta.bytes, l.meta.digest = true, int64(len(content)), digestOf(content)
	if m.LogID != l.id {
		return &segment.CorruptError{File: l.directory + "/" + segment.ManifestName, Reason: "it is the manifest of log " + LogID(m.LogID).String()}
	}
	return l.recover(j, m, nil)
}

// mayCreate says why a log without a manifest must not be made, or nil. What a
// crash in the middle of create leaves is an empty first segment and nothing
// else; more than that is a log whose manifest was lost, and an empty log in its place
// would be a loss that nobody notices.
func (l *Log) mayCreate(j *job, create bool) error {
	j.one = disk.Operation{Kind: disk.ReadDirectory, Path: l.directory}
	err := j.do(&j.one)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if !create {
			return ErrUnknownLog
		}
		return l.missed()
	case err != nil:
		return err
	}
	for _, entry := range j.one.Entries {
		if provesCreation(entry) {
			return &segment.CorruptError{File: l.directory, Reason: entry.Name + " is there and " + segment.ManifestName + " is not"}
		}
	}
	if !create {
		return fmt.Errorf("%w: its creation was not finished", ErrUnknownLog)
	}
	return l.missed()
}

// missed says that a log without files had records, as far as the checkpoint knows: whoever asks for it to be created may have asked
// before, and has used it since.
func (l *Log) missed() error {
	k := &l.shard.checkpointer
	switch i, known := k.find(l.id); {
	case known && k.loaded[i].Durable > 0:
		return fmt.Errorf("%w: it had records below offset %d, and its files are gone", ErrUnknownLog, k.loaded[i].Durable)
	case known && k.loaded[i].Limit > 0:
		return fmt.Errorf("%w: it was open for writes and its directory is missing", ErrUnknownLog)
	}
	return nil
}

// create makes an empty log: directory, first segment, manifest, all names durable.
func (l *Log) create(j *job) error {
	if err := l.shard.files.makeRoom(j); err != nil {
		return err
	}
	if err := j.simple(disk.MakeDirectory, l.directory); err != nil {
		return err
	}
	if err := l.shard.checkpointer.root.sync(j); err != nil {
		return err
	}
	f, err := l.createSegment(j, 0)
	if err != nil {
		return err
	}
	l.writes.unrecorded = true
	l.setActive(f)
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(l.shard)
	if err := l.syncDirectory(j); err != nil {
		return err
	}
	if err := l.writeManifest(j); err != nil {
		return err
	}
	if err := l.reserveFirstStep(j); err != nil {
		return err
	}
	return l.replica.Restore(nil)
}

// setActive makes f, which is empty, the log's only segment and end.
func (l *Log) setActive(f *segmentFile) {
	l.segments = []*segmentFile{f}
	l.active = f
	l.setEnd(mark{segment: f, offset: f.BaseOffset})
}

// setEnd makes end the place where the log goes on: everything below is durable.
func (l *Log) setEnd(end mark) {
	l.next, l.completed, l.flushed = end, end, end
	end.segment.writtenTo = end.position
	l.written, l.durable = end.offset, end.offset
	l.writes.submitted, l.writes.boundary = end, end
	l.space.lookAt = 0
	l.restartRun(end)
	l.staged = logStage{seen: end} // a quiesced log has no entries there
	l.entries = deque[entryMark]{}
	// What was asked of offsets that a cut took: a trim, or a flush, must not wait for it.
	l.settleTo = min(l.settleTo, end.offset)
	l.back.due, l.back.allowed = min(l.back.due, end.offset), backNone
	l.noteDirty()
}

// giveUp closes the files of a log that is not open (any more).
func (l *Log) giveUp(j *job) {
	for _, f := range l.allFiles() {
		_ = l.shard.files.close(j, f) // nothing that it holds is promised to anybody
		l.shard.indexes.forget(f)
	}
	l.tail.drop(l)
}

// allFiles are the segments, and the space for more.
func (l *Log) allFiles() []*segmentFile {
	files := append([]*segmentFile(nil), l.segments...)
	if l.coming != nil {
		files = append(files, l.coming)
	}
	files = append(files, l.spares...)
	return append(files, l.cleaning.doubtful...)
}

// idle says that the shard waits for input, the disk or a clock.
func (s *shard) idle() bool {
	return s.takenAt == len(s.taken) && s.inbox.empty() && len(s.readyJobs) == 0 && s.changed.count == 0 && s.writable.count == 0 && s.journal.pace.idle() &&
		len(s.joins.woken) == 0
}
