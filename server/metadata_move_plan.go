package server

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"ringlog/internal/base/fsinfo"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// followedMax bounds the directories that are read because another one names them.
const followedMax = 8

// metadataSite is what one directory says about where a node's metadata is.
type metadataSite struct {
	path, real string
	// configured is false for a directory that only another one names.
	configured bool
	id         *identity
	label      *diskLabel
	// moved is the last move away from here. staged says that there is a nodedir.Incoming, and incoming is its record.
	moved, incoming *moveRecord
	staged          bool
	// err is why an identity that may be here cannot be trusted.
	err error
}

// readSite takes a directory that cannot be read for an empty one, which the later steps of a startup report.
func readSite(path string, configured bool) metadataSite {
	empty := metadataSite{path: absolute(path), real: absolute(path), configured: configured}
	site, err := within(lookupTimeout, func() (metadataSite, error) {
		s := empty
		s.real = realPath(path)
		if text, err := nodedir.ReadSmall(filepath.Join(path, nodedir.Label)); err == nil {
			if label, err := parseLabel(text); err == nil {
				s.label = &label
			}
		}
		_, err := os.Stat(filepath.Join(path, nodedir.Incoming))
		s.staged = err == nil
		s.incoming, _ = readMoveRecord(filepath.Join(path, nodedir.Incoming))
		s.moved, err = readMoveRecord(path)
		if text, missing := nodedir.ReadSmall(filepath.Join(path, nodedir.Properties)); missing == nil {
			id, damaged := parseIdentity(text)
			s.id, s.err = &id, errors.Join(err, damaged)
		}
		return s, nil
	})
	if err != nil {
		return empty
	}
	return site
}

// metadataPlan is what must happen to a node's metadata before a startup opens it.
type metadataPlan struct {
	owner [16]byte
	sites []metadataSite
	// latest is the last move that any directory knows, and movedTo its target.
	latest  moveID
	movedTo string
	// current has the metadata. It is nil for a new node and for one that has lost it.
	current *metadataSite
	// unfinished is the target of a move that is committed. Nothing else is planned before it is finished.
	unfinished *metadataSite
	// outdated have an identity from before a move, and abandoned the copy of a move that was not committed.
	outdated, abandoned []*metadataSite
	// target is where the settings want the metadata, if it is elsewhere. obstacle is why it cannot go there.
	target   string
	obstacle *SettingWarning
}

func (p *metadataPlan) moves() bool { return p.target != "" && p.obstacle == nil }

func (p *metadataPlan) idle() bool {
	return p.unfinished == nil && !p.moves() && len(p.outdated)+len(p.abandoned) == 0
}

// locateMetadata reads the configured directories, and those that they name if they do not have the metadata.
func (c *Config) locateMetadata() *metadataPlan {
	paths := c.Directories()
	if wanted := c.wantedMetadataDirectory(); wanted != "" {
		paths = append([]string{wanted}, slices.DeleteFunc(slices.Clone(paths), func(dir string) bool { return dir == wanted })...)
	}
	p := &metadataPlan{sites: make([]metadataSite, len(paths), len(paths)+followedMax)}
	var group sync.WaitGroup
	for i, path := range paths {
		group.Go(func() { p.sites[i] = readSite(path, true) })
	}
	group.Wait()
	p.owner = ownerOf(p.sites)
	for i := 0; i < len(p.sites); i++ {
		s := &p.sites[i]
		if p.judge(); s.incoming != nil {
			p.follow(s.incoming.from, s.incoming.to == s.path, nil)
		}
		if p.current != nil || markedAfter(p.sites[0].path, 0) { // the operator has given the old directory up
			continue
		}
		if s.moved != nil {
			p.follow(s.moved.to, s.moved.from == s.path, nil)
		}
		if s.label != nil {
			p.follow(s.label.metadataDir, true, s)
		}
	}
	p.judge()
	return p
}

// wantedMetadataDirectory returns the log directory that contains metadata.log.dir, or else that setting.
func (c *Config) wantedMetadataDirectory() string {
	for _, dir := range c.Directories() {
		if c.MetadataDir != "" && (isWithin(c.MetadataDir, dir) || realPath(c.MetadataDir) == realPath(dir)) {
			return dir
		}
	}
	return c.MetadataDir
}

func ownerOf(sites []metadataSite) (owner [16]byte) {
	for _, s := range sites {
		if s.id != nil {
			return s.id.directoryID
		}
	}
	for _, s := range sites {
		if s.label != nil {
			return s.label.owner
		}
	}
	for _, s := range sites {
		if r := cmp.Or(s.incoming, s.moved); r != nil {
			return r.owner
		}
	}
	return owner
}

// follow adds a directory that another one names. A copy of a node names the directories of its original, which it must
// not take: so the one that names it must be inPlace, and an identity must have the disk that names it at the same path.
func (p *metadataPlan) follow(path string, inPlace bool, disk *metadataSite) {
	if !inPlace || len(p.sites) == cap(p.sites) || slices.ContainsFunc(p.sites, func(s metadataSite) bool { return s.path == path }) {
		return
	}
	s := readSite(path, false)
	if slices.ContainsFunc(p.sites, func(other metadataSite) bool { return other.real == s.real }) {
		return
	}
	if s.id != nil {
		hasDisk := func(r diskRecord) bool { return r.id == disk.label.id && r.path == disk.path }
		if s.err != nil || !s.id.level.Has(meta.FeatureMetadataMoves) || disk != nil && !slices.ContainsFunc(s.id.diskRecords(path), hasDisk) {
			return
		}
	} else if disk != nil && s.moved == nil {
		return
	}
	p.sites = append(p.sites, s)
}

// judge finds the current metadata: the first identity that knows the last move.
func (p *metadataPlan) judge() {
	p.current, p.unfinished, p.outdated, p.abandoned = nil, nil, nil, nil
	note := func(owner [16]byte, move moveID, to string) {
		if owner == p.owner && move.count > p.latest.count {
			p.latest, p.movedTo = move, to
		}
	}
	for _, s := range p.sites {
		if s.id != nil {
			note(s.id.directoryID, s.id.move, s.path)
		}
		if s.label != nil {
			note(s.label.owner, s.label.move, s.label.metadataDir)
		}
		if s.moved != nil {
			note(s.moved.owner, s.moved.move, s.moved.to)
		}
	}
	for i := range p.sites {
		s := &p.sites[i]
		switch {
		case s.id == nil || s.id.directoryID != p.owner:
		case s.id.move.count == p.latest.count:
			p.current = cmp.Or(p.current, s)
		case s.configured:
			p.outdated = append(p.outdated, s)
		}
		switch r := s.incoming; {
		case !s.staged || r != nil && r.owner != p.owner:
		case r != nil && r.move == p.latest && (s.id != nil && s.id.move == r.move || p.sourceOf(r) != nil):
			p.unfinished = s
		case s.configured:
			p.abandoned = append(p.abandoned, s)
		}
	}
}

// sourceOf returns the directory that has committed a move and still has its identity, or nil. It loses that before the
// target is first used, so a target that was restored to the middle of the move is not finished a second time.
func (p *metadataPlan) sourceOf(r *moveRecord) *metadataSite {
	for i := range p.sites {
		if s := &p.sites[i]; s.id != nil && s.moved != nil && s.moved.move == r.move {
			return s
		}
	}
	return nil
}

// hasOutlivedSource reports whether staging has a complete copy of metadata that has since been lost or replaced.
func (p *metadataPlan) hasOutlivedSource(staging string) bool {
	id, err := readIdentity(staging)
	return !errors.Is(err, fs.ErrNotExist) && (p.current == nil || err == nil && id.replacement != p.current.id.replacement)
}

// markedAfter reports whether the operator has run ringlog disk replace on dir since a time in Unix nanoseconds.
func markedAfter(dir string, since int64) bool {
	at, err := within(lookupTimeout, func() (int64, error) { return modifiedAt(filepath.Join(dir, nodedir.Replace)) })
	return err == nil && at >= since
}

// planMetadata changes nothing. The error is why a startup must stop.
func (c *Config) planMetadata() (*metadataPlan, error) {
	p := c.locateMetadata()
	if s := p.current; s != nil && s.id.clusterID == "" { // the identity is unreadable, which startup reports
		return new(metadataPlan), nil
	} else if s != nil && s.err != nil {
		return nil, fmt.Errorf("server: cannot tell whether the metadata has moved away from %s: %w", s.path, s.err)
	}
	switch wanted := c.wantedMetadataDirectory(); {
	case p.unfinished != nil:
		return p, nil
	case p.current == nil:
		return p, p.checkReplaced()
	case wanted != "" && realPath(wanted) != p.current.real, !p.current.configured:
		p.target = p.sites[0].path
	}
	if p.target == "" && len(p.outdated) == 0 {
		return p, nil
	}
	var disks diskPlan
	if !c.isController() {
		var err error
		if disks, err = planDisks(*p.current.id, p.current.path, p.probe(c.Directories()), probeAll); err != nil {
			return nil, err
		}
	}
	if err := p.checkLastUsed(disks); err != nil {
		return nil, err
	}
	if p.target != "" {
		p.obstacle = p.findObstacle(c, disks)
	}
	if p.obstacle != nil && !p.current.configured {
		return nil, fmt.Errorf("%w: the metadata is in %s and cannot move to %s: %s; set %s to the former, or %s",
			errNotOurs, p.current.path, p.target, p.obstacle.Problem, metadataDirSetting, p.obstacle.Remedy)
	}
	return p, nil
}

// checkLastUsed rejects metadata that only an old label names, if a disk has since been used with another directory. A copy
// by hand leaves such metadata behind, and nothing marks it as outdated.
func (p *metadataPlan) checkLastUsed(disks diskPlan) error {
	for _, s := range p.sites {
		ahead := slices.ContainsFunc(disks.disks, func(d plannedDisk) bool { return d.label == labelAhead && d.path == s.path })
		if !p.current.configured && ahead && s.label != nil && realPath(s.label.metadataDir) != p.current.real {
			return fmt.Errorf("%w: %s was last used with the metadata in %s, and the one in %s is older; mount the former, or, if it is lost, "+
				"set %s to an empty directory and run ringlog disk replace on that", errNotOurs, s.path, s.label.metadataDir, p.current.path, metadataDirSetting)
		}
	}
	return nil
}

// checkReplaced keeps a node whose moved metadata is missing from starting as a new one, or with an old copy, unless
// the operator has marked a replacement since.
func (p *metadataPlan) checkReplaced() error {
	where, since, useCopy := p.movedTo, int64(0), p.backupAdvice()
	for _, s := range p.sites {
		for _, path := range []string{filepath.Join(s.path, nodedir.Moved), filepath.Join(s.path, nodedir.Incoming, nodedir.Moved)} {
			if s.moved != nil || s.incoming != nil {
				at, _ := modifiedAt(path)
				since = max(since, at)
			}
		}
		if s.incoming != nil && s.incoming.move.count >= p.latest.count {
			where = s.incoming.from + ", from where it was moving to " + s.path + ","
			// A directory that knows of the move shows that the node went further than this copy.
			if staging := filepath.Join(s.path, nodedir.Incoming); s.incoming.move.count > p.latest.count && p.hasOutlivedSource(staging) {
				useCopy = fmt.Sprintf(". If it is lost and the node has not run since the move began, move the files in %s to %s instead, which keeps the metadata", staging, s.path)
			}
		}
	}
	first := &p.sites[0]
	if where == "" || markedAfter(first.path, since) {
		return nil
	}
	replace := "mount an empty directory at " + first.path + " and run ringlog disk replace " + first.path
	if first.label != nil || first.id != nil {
		replace = "set " + metadataDirSetting + " to an empty directory and run ringlog disk replace on that"
	}
	return fmt.Errorf("%w: the node's metadata was in %s and no directory has it; your own backups from before it moved cannot be used. Mount that directory and list it in log.dirs or %s, "+
		"or, if it is lost, %s, which keeps the logs on the other disks%s", errNotOurs, where, metadataDirSetting, replace, useCopy)
}

// probe reads directories as they will be once the outdated identities are gone.
func (p *metadataPlan) probe(dirs []string) []probe {
	probes := probeAll(dirs)
	for i := range probes {
		for _, s := range p.outdated {
			if found := &probes[i]; found.real == s.real {
				if found.identity = false; found.label == nil && found.logsDir {
					found.label = s.firstLabel()
				}
			}
		}
	}
	return probes
}

// firstLabel is for a directory that had the logs and the metadata of a node without other directories.
func (s *metadataSite) firstLabel() *diskLabel {
	return &diskLabel{id: s.id.directoryID, owner: s.id.directoryID, clusterID: s.id.clusterID, nodeID: s.id.nodeID, replacement: s.id.replacement, metadataDir: s.path,
		variables: variableUseOf(s.id.readsEnvironment)}
}

// findObstacle returns why the metadata stays where it is, or nil.
func (p *metadataPlan) findObstacle(c *Config, disks diskPlan) *SettingWarning {
	stays := func(problem, remedy string) *SettingWarning {
		return &SettingWarning{metadataDirSetting, problem, "cluster metadata stays in " + p.current.path + ", and is lost with that disk", remedy, true}
	}
	const feature, choose = meta.FeatureMetadataMoves, "choose a log directory that is online, or an empty, writable directory on a disk or mounted volume"
	if id := p.current.id; !id.formatted {
		return stays("the node has not completed its first startup", "restart it once it has")
	} else if !id.level.Has(feature) {
		return stays(fmt.Sprintf("moving the metadata (feature %s) needs feature level %d", feature, feature.Level()),
			"startup raises the level; restart the node once it has been ready, before you remove that disk")
	}
	target := &p.sites[0]
	at := slices.IndexFunc(disks.disks, func(d plannedDisk) bool { return d.path == target.path })
	isLogDir := !c.isController() && slices.ContainsFunc(c.Directories(), func(dir string) bool { return samePath(dir, target.path) })
	if isLogDir && disks.disks[at].err != nil {
		return stays(fmt.Sprintf("%s is offline: %v", target.path, disks.disks[at].err), choose)
	}
	const older = "%s is an older copy of the disk"
	const accept = "mount the right disk, or run ringlog disk accept on that directory, and restart"
	const unproven = "%s is a copy that may be older than the disk"
	if i := slices.IndexFunc(disks.disks, func(d plannedDisk) bool { return d.copy == copyUnproven && !d.accepted }); i >= 0 { // the source may be the only original
		return stays(fmt.Sprintf(unproven, disks.disks[i].path), accept)
	}
	if disks.olderMetadata && disks.unprovenMetadata {
		return stays(fmt.Sprintf(unproven, p.current.path), accept)
	}
	if isLogDir && disks.disks[at].restored() && !disks.disks[at].accepted {
		return stays(fmt.Sprintf(older, target.path), accept)
	}
	if disks.olderMetadata { // after a move, nothing would show that its logs are older
		return stays(fmt.Sprintf(older, p.current.path), accept)
	}
	if err := p.checkTarget(target); err != nil {
		return stays(err.Error(), choose)
	}
	return nil
}

func (p *metadataPlan) checkTarget(target *metadataSite) error {
	for _, s := range p.sites[1:] {
		if isWithin(s.real, target.real) || isWithin(target.real, s.real) {
			return fmt.Errorf("%s and %s are the same directory, or one contains the other", target.path, s.path)
		}
	}
	found, outdated := probeAll([]string{target.path})[0], slices.Contains(p.outdated, target)
	own := outdated || target.label != nil && target.label.owner == p.owner || target.moved != nil && target.moved.owner == p.owner
	_, err := os.Stat(raftctl.Path(target.path))
	switch {
	case found.err != nil:
		return found.err
	case !outdated && (found.identity || err == nil), target.incoming != nil && target.incoming.owner != p.owner:
		return fmt.Errorf("%s has other metadata", target.path)
	case !own && !found.empty():
		return fmt.Errorf("%s is not empty: it has %s", target.path, found.other)
	}
	dir := target.path
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) { // but not its parent, which may be a missing mount
		dir = filepath.Dir(dir)
	}
	if err := unix.Access(dir, unix.W_OK); err != nil {
		return fmt.Errorf("cannot write to %s: %w", dir, err)
	}
	from, _ := fsinfo.Of(p.current.path)
	to, _ := fsinfo.Of(dir)
	return checkLasts(target.path, from, to)
}

// checkLasts rejects a target whose file system does not last as long as the source's.
func checkLasts(target string, from, to fsinfo.Info) error {
	switch {
	case from.Volatile:
	case to.Volatile:
		return fmt.Errorf("%s is on a file system that is lost at a reboot", target)
	case to.Overlay && !from.Overlay:
		return fmt.Errorf("%s is in a container's writable layer, which is deleted with the container", target)
	}
	return nil
}
