package server

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"ringlog/admin/health"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// A log can move between disks, so a restored disk may have an old copy of a log whose current copy is on a disk that is
// missing. Serving the old one would reuse offsets. Every directory therefore records where each log last lived
// (disk_locations.go), and startup merges these records before it opens a log. It withholds a log that it finds elsewhere,
// or whose record may have missed a move (disk_witness.go): the log is not opened, and its partition stays offline.
//
// That ends when the missing disk returns (disk_return.go), or when the operator runs ringlog disk accept.

// locationTable is the content of the ringlog.locations files.
type locationTable struct {
	mu  sync.Mutex
	all locations
	// unwitnessed is foundLog.unwitnessed at startup.
	unwitnessed bool

	// verdicts guards the next four maps after startup. Unlike mu it is not held during I/O.
	verdicts sync.RWMutex
	// unread has the indexes of the disks that have been offline since startup, and returning those that are being reopened.
	unread, returning map[int]bool
	// withheld has the index of the disk of each log that stays offline.
	withheld map[engine.LogID]int
	// doubted has the indexes of the disks with a withheld log that is not known to have moved.
	doubted map[int]bool

	// duplicates has, for each log on several disks, the indexes of those on which it did not live last.
	duplicates map[engine.LogID][]int
	// unverified are the online disks that may be the empty mount points of disks that a restore has erased from the record.
	unverified []plannedDisk
}

// AcceptDiskCopies marks a disk so that the next startup serves its logs even if they last lived on a disk that was given
// up, or may have moved to one that is missing, or if the disk is an older copy.
func AcceptDiskCopies(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, nodedir.Label)); err != nil {
		return fmt.Errorf("server: %s is not a disk of a broker with several: %w", dir, err)
	}
	return nodedir.ReplaceFile(dir, nodedir.Accept, "")
}

// witnesses returns the directories that are online, with the metadata directory first.
func (set *diskSet) witnesses() []string {
	dirs := []string{set.config.DataDir}
	if !set.labelled { // a dedicated controller has no engine
		return dirs
	}
	for i, status := range set.engine.Disks() {
		if d := &set.disks[i]; (status.Err == nil || set.locations.isReturning(i)) && !d.metadata {
			dirs = append(dirs, d.path)
		}
	}
	return dirs
}

// withholdOutdatedLogs keeps the logs offline that may have a newer copy on a disk that is missing, and records where
// all others are. It runs before any log is opened.
func (set *diskSet) withholdOutdatedLogs(image *meta.Image) error {
	if !set.labelled {
		return nil
	}
	t, dirs, offline := &set.locations, set.witnesses(), set.offlineDisks()
	t.all, t.withheld, t.duplicates = locations{}, make(map[engine.LogID]int), make(map[engine.LogID][]int)
	t.doubted, t.unread, t.returning = make(map[int]bool), make(map[int]bool), make(map[int]bool)
	for i, status := range set.engine.Disks() {
		if status.Err != nil {
			t.unread[i] = true
		}
	}
	stored := make([]string, len(dirs))
	for i, dir := range dirs {
		text, err := within(probeTimeout, func() ([]byte, error) { return os.ReadFile(filepath.Join(dir, nodedir.Locations)) })
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			if i == 0 {
				return fmt.Errorf("server: cannot tell where the logs last lived; repair %s: %w", dir, err)
			}
			set.config.Logger.Warn("cannot read the locations of logs", "directory", dir, "error", err) // one failing disk must not stop the others
			continue
		}
		stored[i] = string(text)
	}
	elsewhere := set.offlineLocations()
	var witnessed uint64
	for _, text := range slices.Concat(stored, elsewhere) {
		t.all.merge(text)
		witnessed = max(witnessed, witnessedIndex(text))
	}
	replicas := set.replicaCounts(image)
	if err := set.checkOlderMetadata(image); err != nil {
		return err
	}
	missed := witnessed < image.LastDiskMove(set.config.nodeID)
	var added bool
	candidates := set.disks
	if set.identity.replacement != "" { // one without an id stands for the disks that were lost with the metadata
		candidates = append(slices.Clip(candidates), plannedDisk{diskRecord: diskRecord{path: dirs[0]}})
	}
	t.unverified, added = unverifiedDisks(candidates, dirs, stored, missed)
	if len(offline) == 0 {
		if witnessed = image.LastDiskMove(set.config.nodeID); witnessed == 0 {
			witnessed, _ = set.witnessMove() // stands for all earlier moves. Without it, a startup is only more careful
		}
		set.forgetRemovedLogs(replicas)
	}
	t.unwitnessed = added || len(offline) > 0 && set.mayHaveMissedMoves(image, witnessed, len(offline)-len(elsewhere))
	set.findProvisionalDisks(image)
	set.settleLocations(replicas, offline, t.unwitnessed)
	text := t.fileText(witnessed)
	for i, dir := range dirs {
		if _, err := within(probeTimeout, func() (struct{}, error) { return struct{}{}, rewriteLocations(dir, text, stored[i]) }); err != nil {
			set.config.Logger.Warn("cannot record the locations of logs", "directory", dir, "error", err) // a full disk must not prevent the startup
		}
	}
	return nil
}

// fileText returns the content of a ringlog.locations.
func (t *locationTable) fileText(witnessed uint64) string {
	text := t.all.text() + witnessLine(witnessed)
	if len(t.withheld) > 0 {
		for _, d := range t.unverified {
			text += unverifiedLine(d.id)
		}
	}
	return text
}

// withhold keeps a log on the disk with that index offline. listed says that the metadata has it.
func (set *diskSet) withhold(id engine.LogID, index int, listed bool) {
	t, d := &set.locations, &set.disks[index]
	t.withheld[id] = index
	t.doubted[index] = t.doubted[index] || listed && t.all[id].doubted && t.all[id].disk == d.id
	set.engine.Withhold(id, d.withholdReason())
}

// forgetRemovedLogs drops the locations of the logs that are neither listed nor on a disk. Those on a disk that was given up
// stay, because a restore may bring back an older copy. REQUIRES: no disk is offline.
func (set *diskSet) forgetRemovedLogs(replicas map[engine.LogID]int) {
	present := make(map[engine.DiskID]bool)
	for _, status := range set.engine.Disks() {
		present[status.ID] = true
	}
	maps.DeleteFunc(set.locations.all, func(id engine.LogID, last location) bool {
		_, found := set.engine.DiskOf(id)
		return replicas[id] == 0 && !found && present[last.disk]
	})
}

// outdatedOn returns the disk of a log that is withheld, or "".
func (set *diskSet) outdatedOn(id engine.LogID) string {
	set.locations.verdicts.RLock()
	defer set.locations.verdicts.RUnlock()
	if i, withheld := set.locations.withheld[id]; withheld {
		return set.disks[i].path
	}
	return ""
}

// duplicated reports whether a log was on several disks at startup.
func (set *diskSet) duplicated(id engine.LogID) bool {
	return set.locations.duplicates[id] != nil
}

// settleLocations compares the logs on the online disks with their recorded locations.
func (set *diskSet) settleLocations(replicas map[engine.LogID]int, offline []string, unwitnessed bool) {
	t, held, copies := &set.locations, make([][]engine.LogID, len(set.disks)), make(map[engine.LogID][]int)
	var ids []engine.DiskID
	for i, status := range set.engine.Disks() {
		if ids = append(ids, status.ID); status.Err == nil {
			held[i] = set.engine.LogsOn(i)
		}
		for _, id := range held[i] {
			copies[id] = append(copies[id], i)
		}
	}
	listed := 0 // of the withheld logs
	anyAhead := slices.ContainsFunc(set.disks, func(d plannedDisk) bool { return d.label == labelAhead })
	for i, d := range set.disks {
		found := foundLog{disk: d.id, unwitnessed: unwitnessed, restored: d.restored() || d.metadata && anyAhead, provisional: d.provisional}
		if len(held[i]) > 0 {
			_, err := os.Stat(filepath.Join(d.path, nodedir.Accept))
			found.accepted = err == nil
		}
		for _, id := range held[i] {
			at, _ := set.engine.DiskOf(id)
			if at != i || set.noteDuplicate(id, copies[id]) { // the engine opens neither a duplicate nor what a move has left
				continue
			}
			found.replicated, found.unlisted = replicas[id] > 1, replicas[id] == 0
			last := t.all[id]
			now, withhold := found.settle(last, ids, len(offline) > 0 || len(t.unverified) > 0 && !found.accepted)
			if now != last {
				t.all[id] = now
			}
			if withhold {
				set.withhold(id, i, replicas[id] > 0)
				listed += min(replicas[id], 1)
			} else if last.sequence > 0 && !slices.Contains(ids, last.disk) {
				set.config.Logger.Warn("using an older copy of a log that last lived on a disk that was given up", "id", id, "directory", d.path)
			}
		}
	}
	if listed > 0 {
		set.config.Logger.Error("logs stay offline because a missing disk may have newer copies", "logs", listed, "remedy", "run ringlog cluster status")
	}
}

// noteDuplicate reports whether more than one of the disks with these indexes has a directory of the log.
func (set *diskSet) noteDuplicate(id engine.LogID, disks []int) bool {
	if len(disks) > 1 {
		disks = slices.DeleteFunc(slices.Clone(disks), func(i int) bool {
			_, err := os.Stat(set.logPath(i, id))
			return err != nil
		})
	}
	if len(disks) <= 1 {
		return false
	}
	t := &set.locations
	t.duplicates[id] = slices.DeleteFunc(disks, func(i int) bool { return set.disks[i].id == t.all[id].disk && t.all[id].sequence > 0 })
	return true
}

func (set *diskSet) logPath(disk int, id engine.LogID) string {
	return filepath.Join(LogsDirectory(set.disks[disk].path), id.String())
}

// rewriteLocations also uses up the operator's mark, which must not apply to a later restore.
func rewriteLocations(dir, text, stored string) error {
	if text != stored {
		if err := nodedir.ReplaceFile(dir, nodedir.Locations, text); err != nil {
			return err
		}
	}
	if err := os.Rename(filepath.Join(dir, nodedir.Accept), filepath.Join(dir, nodedir.Accepted)); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, nodedir.Sync(dir))
	}
	return nil
}

// recordDisk implements engine.Options.RecordDisk. Only the disk that the log leaves may fail to record it: it may be
// full or failing, and a restore of it loses the entry anyway.
func (set *diskSet) recordDisk(id engine.LogID, from, to int) error {
	if !set.labelled {
		return nil
	}
	t, source := &set.locations, &set.disks[from]
	t.mu.Lock()
	defer t.mu.Unlock()
	witnessed, err := set.witnessMove()
	if err != nil && from != to { // a move that is given up is recorded on the disks in any case
		return err
	}
	now := location{disk: set.disks[to].id, sequence: t.all[id].sequence + 1}
	t.all[id] = now
	var errs []error
	for i, dir := range set.witnesses() {
		err := set.writeIfMounted(dir, func() error { return nodedir.Append(dir, nodedir.Locations, now.line(id)+witnessLine(witnessed)) })
		if err != nil && dir != source.path && (i > 0 || !source.metadata) {
			errs = append(errs, fmt.Errorf("server: recording the move in %s: %w", dir, err))
		}
	}
	return errors.Join(errs...)
}

// withheldLogs describes the logs that stay offline and whose topics still exist.
func (set *diskSet) withheldLogs(image *meta.Image) (all []health.Withheld) {
	set.locations.verdicts.RLock()
	defer set.locations.verdicts.RUnlock()
	if len(set.locations.withheld)+len(set.locations.duplicates) == 0 {
		return nil
	}
	counts := make([]int, len(set.disks))
	for id := range set.replicaCounts(image) {
		if i, ok := set.locations.withheld[id]; ok {
			counts[i]++
		}
		if disks, ok := set.locations.duplicates[id]; ok {
			w := health.Withheld{Logs: 1}
			for _, i := range disks {
				w.Copies = append(w.Copies, set.logPath(i, id))
			}
			all = append(all, w)
		}
	}
	slices.SortFunc(all, func(a, b health.Withheld) int { return slices.Compare(a.Copies, b.Copies) })
	missing := set.offlineDisks()
	for _, d := range set.locations.unverified {
		if d.id != (engine.DiskID{}) {
			missing = append(missing, d.path)
		}
	}
	needsRestart := func(d engine.DiskStatus) bool { return d.Err != nil && !set.reopensByItself(d) }
	reopens := len(missing) > 0 && len(set.locations.unverified) == 0 && !slices.ContainsFunc(set.engine.Disks(), needsRestart)
	for i, logs := range counts {
		if logs > 0 {
			all = append(all, health.Withheld{Path: set.disks[i].path, Logs: logs, Missing: strings.Join(missing, ", "), Reopens: reopens,
				Doubted: set.locations.doubted[i], Restored: set.disks[i].provisional, Unproven: set.disks[i].provisional && set.disks[i].copy == copyUnproven})
		}
	}
	return all
}

// diskAcceptedMillis returns broker.Options.DiskAcceptedMillis.
func (set *diskSet) diskAcceptedMillis() (millis int64) {
	for _, d := range set.disks {
		millis = max(millis, d.acceptedAt/1e6)
	}
	return millis
}

// replicaCounts returns the number of replicas of the partition of each log of this broker.
func (set *diskSet) replicaCounts(image *meta.Image) map[engine.LogID]int {
	counts := make(map[engine.LogID]int)
	for _, p := range image.Partitions() {
		if log, hosted := p.Log(set.config.nodeID); hosted {
			counts[engine.LogID(log.ID)] = len(p.Replicas)
		}
	}
	return counts
}
