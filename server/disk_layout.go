package server

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ringlog/engine"
	"ringlog/server/internal/nodedir"
)

// Disk is one of a node's directories for logs.
type Disk struct {
	// ID is zero for a new disk.
	ID engine.DiskID
	// Path is absolute. The logs are in LogsDirectory(Path).
	Path string
	// Err is why the disk is offline, or nil.
	Err error
	// New says that startup would format the directory, and Restored that it is an older copy of the disk.
	New, Restored bool
}

// Layout is where a node keeps its data.
type Layout struct {
	MetadataDir string
	Disks       []Disk
	// GivenUp are the disks that startup would give up.
	GivenUp []Disk
	// MetadataMove is the directory to which startup would move the metadata, or "". If MoveUnfinished is set, it
	// would finish an interrupted move from MetadataDir, and the disks are not known until then.
	MetadataMove   string
	MoveUnfinished bool
	// OutdatedMetadata are the directories whose metadata startup would set aside, because it has moved since.
	OutdatedMetadata []string
}

// ReadLayout finds all directories of a node from any one of them, at the paths that they had when it last ran. It
// changes nothing and takes no lock. The errors are those of ReadOwner.
func ReadLayout(dir string) (Layout, error) {
	id, err := readIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		if p, _ := probeDirectory(absolute(dir)); p.label != nil {
			if id, err = readIdentity(p.label.metadataDir); err == nil && id.directoryID != p.label.owner {
				err = ErrWrongNode
			}
			if err != nil {
				return Layout{}, fmt.Errorf("%s is a disk of node %d, whose metadata was in %s: %w", dir, p.label.nodeID, p.label.metadataDir, err)
			}
			dir = p.label.metadataDir
		}
	}
	if err != nil {
		return Layout{}, err
	}
	layout := Layout{MetadataDir: dir}
	if id.disks == "" {
		layout.Disks = []Disk{{ID: id.directoryID, Path: absolute(dir)}}
		return layout, nil
	}
	records := id.diskRecords(dir)
	paths := make([]string, len(records))
	var own engine.DiskID
	if id.move.count == 0 { // else that id has stayed with the first disk
		own = id.directoryID
	}
	if p, _ := probeDirectory(absolute(dir)); p.labelled() {
		own = p.label.id
	}
	for i, r := range records {
		if paths[i] = r.path; r.id == own {
			paths[i] = dir // it may be a copy
		}
	}
	for i, p := range probeAll(paths) {
		if p.labelled() && p.label.id == records[i].id && p.label.move.count > id.move.count {
			return Layout{}, errOutdatedMetadata(dir, p.label.metadataDir)
		}
		d := Disk{ID: records[i].id, Path: p.path, Err: p.err}
		switch {
		case d.Err != nil, d.ID == own:
		case p.label == nil || !p.logsDir:
			d.Err = errors.New("the disk is missing or not mounted")
		case p.label.id != d.ID:
			d.Err = errors.New("the directory holds another disk")
		default:
			d.Restored = p.label.run < records[i].run || p.rejected
		}
		layout.Disks = append(layout.Disks, d)
	}
	return layout, nil
}

// Layout returns what startup would make of the configured directories, or why it would refuse them. It changes nothing
// and takes no lock. Defaults must be filled in.
func (c *Config) Layout() (Layout, error) {
	r := &resolved{Config: *c}
	if err := r.resolveDirectories(); err != nil {
		return Layout{}, err
	}
	plan, err := c.planMetadata()
	if err != nil {
		return Layout{}, err
	}
	if plan.unfinished != nil {
		return Layout{MetadataDir: plan.unfinished.incoming.from, MetadataMove: plan.unfinished.path, MoveUnfinished: true}, nil
	}
	if len(plan.outdated) > 0 {
		r.DataDir = cmp.Or(plan.current, &plan.sites[0]).path
	}
	layout, err := r.layout(plan)
	if plan.moves() {
		layout.MetadataMove = plan.target
	}
	for _, s := range plan.outdated {
		layout.OutdatedMetadata = append(layout.OutdatedMetadata, s.path)
	}
	return layout, err
}

func (r *resolved) layout(metadata *metadataPlan) (Layout, error) {
	if r.isController() {
		r.LogDirs = []string{r.DataDir}
	}
	probes, err := r.probeDirectories(metadata.probe)
	if err != nil {
		return Layout{}, err
	}
	id, err := readIdentity(r.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Layout{}, err
	}
	if err != nil && slices.ContainsFunc(probes, probe.labelled) {
		if id, err = identityOfKeptDisks(r.DataDir, probes, randomness); err != nil {
			return Layout{}, err
		}
	}
	layout := Layout{MetadataDir: r.DataDir}
	if r.singleDirectory() && id.disks == "" {
		layout.Disks = []Disk{{ID: id.directoryID, Path: absolute(r.DataDir), New: err != nil}}
		return layout, nil
	}
	if probes == nil {
		probes = metadata.probe(r.LogDirs)
	}
	plan, err := planDisks(id, r.DataDir, probes, probeAll)
	if err == nil {
		err = plan.loadEnds(r.DataDir, probes)
	}
	for _, d := range plan.disks {
		layout.Disks = append(layout.Disks, Disk{ID: d.id, Path: d.path, Err: d.err, New: d.label == labelNew, Restored: d.restored() || d.metadata && plan.olderMetadata})
	}
	for _, d := range plan.givenUp {
		layout.GivenUp = append(layout.GivenUp, Disk{ID: d.id, Path: d.path})
	}
	return layout, err
}

// MarkDiskReplaced makes the next startup format the empty directory dir, and give up the disk that was mounted there.
func MarkDiskReplaced(dir string) error { return markReplaced(dir, variablesUnknown) }

// MarkMetadataDiskReplaced is MarkDiskReplaced that also says whether environment variables apply to the node, in case
// its other disks do not record that.
func MarkMetadataDiskReplaced(dir string, applyVariables bool) error {
	return markReplaced(dir, variableUseOf(applyVariables))
}

func markReplaced(dir string, variables variableUse) error {
	p, err := probeDirectory(absolute(dir))
	if p.err = err; !p.empty() {
		return p.notNew()
	}
	return nodedir.Mark(dir, nodedir.Replace, variables.line())
}
