package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ringlog/admin/doctor/gather"
	"ringlog/cluster"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// Errors of RecoverCluster. It also returns those of meta.SurvivorHistory.Recover, and a *LockedError.
var (
	// ErrNoData is returned for a directory in which no broker has stored metadata.
	ErrNoData = errors.New("server: the data directory is empty")
	// ErrQuorumIntact is returned when the cluster can form a quorum without a recovery.
	ErrQuorumIntact = errors.New("server: the metadata quorum is not lost")
	// ErrOtherGeneration is returned when a running node shows that the cluster was recovered without this one.
	ErrOtherGeneration = errors.New("server: the cluster was already recovered from another node")
	// ErrSilentVoters is returned when voters do not respond and RecoverOptions.Confirm is nil.
	ErrSilentVoters = errors.New("server: voters that do not respond may still be running")
)

// RecoverOptions configures RecoverCluster.
type RecoverOptions struct {
	// DryRun only reports.
	DryRun bool
	// Copy declares the directory a copy of a cluster that may still run. No address is contacted.
	Copy bool
	// TakeStore makes the recovered cluster the owner of the remote store, which is read-only otherwise.
	TakeStore bool
	// Confirm is called before anything changes if the report has SilentVoters. An error cancels the recovery.
	Confirm func(RecoverReport) error
}

// SilentVoter accepts no connection from the host of the recovery. It may be gone, or only unreachable.
type SilentVoter struct {
	NodeID  int32  `json:"node_id"`
	Address string `json:"address"`
}

// RecoverReport describes a survivor as RecoverCluster found it.
type RecoverReport struct {
	ClusterID string `json:"cluster_id"`
	NodeID    int32  `json:"node_id"`
	// Controller is set if the survivor is a dedicated controller, which holds no records.
	Controller bool `json:"controller,omitempty"`
	// BrokersSurvive is set if the quorum was on dedicated controllers. The brokers are then expected to keep their logs.
	BrokersSurvive bool `json:"brokers_survive,omitempty"`
	// LastTerm and LastIndex name the last metadata entry. The survivor with the highest pair knows the most.
	LastTerm  uint64  `json:"last_term"`
	LastIndex uint64  `json:"last_index"`
	Voters    []int32 `json:"voters"`
	// Responding are the other members that still run, or whose peer ports accept connections.
	Responding []int32              `json:"responding"`
	Partitions []RecoveredPartition `json:"partitions"`
	// SilentVoters would form a second cluster if they are running.
	SilentVoters []SilentVoter `json:"silent_voters,omitempty"`
	// RestoredDisks are older than the metadata: their replicas may lack records, whatever their state.
	RestoredDisks []string `json:"restored_disks,omitempty"`
	// RemoteStore is "take" or "read_only", or empty without tiered storage.
	RemoteStore string `json:"remote_store,omitempty"`
	DryRun      bool   `json:"dry_run"`
	// Refusal is, in a dry run, why a real one would change nothing.
	Refusal string `json:"refusal,omitempty"`
	// OldMetadata is the path of the copy of the previous metadata.db.
	OldMetadata string `json:"old_metadata,omitempty"`
	// Conflict is set if the survivor was waiting with changes that its quorum lacks. The recovery keeps its side.
	Conflict *MetadataConflict `json:"conflict,omitempty"`
}

// RecoveredPartition is what a survivor has of one partition.
type RecoveredPartition struct {
	Topic                string             `json:"topic"`
	Partition            int32              `json:"partition"`
	State                meta.SurvivorState `json:"state"`
	NeedsUncleanElection bool               `json:"needs_unclean_election"`
	Reassigning          bool               `json:"reassigning,omitempty"`
}

// RecoverCluster makes the stopped node in dir the only voter of its cluster, after a majority of the voters have
// lost their data. It changes no log. If it is interrupted, the directory is either recovered or can be recovered again.
// A node with several directories is named as for InspectLayout.
func RecoverCluster(ctx context.Context, dir string, options RecoverOptions) (RecoverReport, error) {
	metadataDir, err := metadataDirOf(dir)
	if err != nil {
		return RecoverReport{}, err
	}
	release, err := lockSurvivor(metadataDir, options.DryRun)
	if err != nil {
		return RecoverReport{}, err
	}
	defer release()
	r, err := planRecovery(ctx, dir, options)
	switch {
	case err != nil:
		return RecoverReport{}, err
	case r.refusal != nil && !options.DryRun:
		return RecoverReport{}, r.refusal
	case r.refusal != nil:
		r.report.Refusal = r.refusal.Error()
	case !options.DryRun:
		if err := options.confirm(r.report); err != nil {
			return RecoverReport{}, err
		}
		for _, step := range r.steps() {
			if err := step(); err != nil {
				return RecoverReport{}, err
			}
		}
		r.report.OldMetadata = r.survivor.OldPath()
	}
	return r.report, nil
}

func (o RecoverOptions) confirm(report RecoverReport) error {
	switch {
	case len(report.SilentVoters) == 0:
		return nil
	case o.Confirm == nil:
		return fmt.Errorf("%w: %+v", ErrSilentVoters, report.SilentVoters)
	}
	return o.Confirm(report)
}

// JoinRecoveredCluster makes another stopped survivor discard its metadata at the next startup, and bring its logs
// into the recovered cluster. Its metadata may be corrupt.
func JoinRecoveredCluster(dir string) (Owner, error) {
	dir, err := metadataDirOf(dir)
	if err != nil {
		return Owner{}, err
	}
	release, err := lockSurvivor(dir, false)
	if err != nil {
		return Owner{}, err
	}
	owner, err := ReadOwner(dir)
	if err == nil {
		err = checkMayRejoin(dir, owner)
	}
	if err = errors.Join(err, release()); err != nil {
		return Owner{}, err
	}
	return owner, markForRejoin(dir)
}

// checkMayRejoin keeps a node from discarding the only metadata that there is.
func checkMayRejoin(dir string, owner Owner) error {
	survivor, err := raftctl.ReadSurvivor(dir, owner.NodeID, owner.ClusterID)
	if unreadable(err) {
		return nil
	}
	if err != nil {
		return err
	}
	// A sole voter may have been restored, and another member recovered in its place.
	self, _ := survivor.Image.Member(owner.NodeID)
	replaceable := len(survivor.Image.Members()) > 1 && self.PeerAddress != ""
	switch voters, _ := survivor.Image.Voters(); {
	case !survivor.Image.Clustered():
		return meta.ErrNotClustered
	case slices.Equal(voters, []int32{owner.NodeID}) && !replaceable:
		return fmt.Errorf("%w: node %d is its only voter and cannot discard the metadata", ErrQuorumIntact, owner.NodeID)
	}
	return nil
}

// lockSurvivor creates no file in a directory that is not a broker's.
func lockSurvivor(dir string, readOnly bool) (release func() error, err error) {
	owner, err := ReadOwner(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist) || err == nil && !owner.Formatted:
		return nil, fmt.Errorf("%w: no broker has stored metadata in %s", ErrNoData, dir)
	case err != nil:
		return nil, err
	case readOnly:
		return HoldDirectory(dir)
	}
	return lockToReplace(dir)
}

// lockToReplace locks a directory in which a command will replace files.
func lockToReplace(dir string) (release func() error, err error) {
	denied := &fs.PathError{Op: "replacing", Path: filepath.Join(dir, nodedir.Properties), Err: fs.ErrPermission}
	if gather.DeniedBy(denied) != "" { // root could write, but the broker could then not open its own files
		return nil, fmt.Errorf("server: %w", denied)
	}
	lock, err := lockDirectory(dir)
	if err != nil {
		return nil, err
	}
	return lock.Release, nil
}

// recoveryPlan is a recovery that has written nothing yet.
type recoveryPlan struct {
	dir      string
	identity identity
	survivor *raftctl.Survivor
	recovery meta.Recovery
	image    *meta.Image // the recovered one
	report   RecoverReport
	refusal  error
}

// planRecovery reads the directory and probes the other members. REQUIRES: the directory's lock is held.
func planRecovery(ctx context.Context, dataDir string, options RecoverOptions) (*recoveryPlan, error) {
	layout, err := InspectLayout(dataDir)
	if err != nil {
		return nil, err
	}
	dir := layout.MetadataDir
	text, err := nodedir.ReadSmall(filepath.Join(dir, nodedir.Properties))
	if err != nil {
		return nil, err
	}
	r := &recoveryPlan{dir: dir}
	if r.identity, err = parseIdentity(text); err != nil {
		return nil, err
	}
	if r.survivor, err = raftctl.ReadSurvivor(dir, r.identity.nodeID, r.identity.clusterID); err != nil {
		return nil, err
	}
	if err := r.findMissingLogs(&layout); err != nil {
		return nil, err
	}
	r.recovery = meta.Recovery{DirectoryID: r.identity.directoryID, UnixSeconds: time.Now().Unix(), Copy: options.Copy, TakeStore: options.TakeStore}
	if _, err := io.ReadFull(randomness, r.recovery.Generation[:]); err != nil {
		return nil, fmt.Errorf("server: generating a cluster generation: %w", err)
	}
	if options.Copy {
		r.recovery.Generation = meta.CopyGeneration(r.recovery.Generation)
	}
	if r.image, err = r.survivor.Recover(r.recovery); err != nil {
		return nil, err
	}
	r.describe(options)
	if conflict, err := ReadMetadataConflict(dir); err == nil && len(conflict.Copies) == 0 {
		r.report.Conflict = &conflict
	}
	for _, d := range layout.Disks {
		if d.Restored {
			r.report.RestoredDisks = append(r.report.RestoredDisks, d.Path)
		}
	}
	if options.Copy {
		return r, nil
	}
	responders, silent, err := cluster.Census(ctx, r.survivor.Image)
	r.judge(responders)
	for _, m := range silent {
		if m.Voter && m.ID != r.identity.nodeID {
			r.report.SilentVoters = append(r.report.SilentVoters, SilentVoter{m.ID, m.PeerAddress})
		}
	}
	return r, err
}

func (r *recoveryPlan) findMissingLogs(layout *Layout) error {
	r.survivor.MissingLogs = make(map[meta.LogID]bool)
	moving := layout.movingLogs()
	for _, p := range r.survivor.Image.Partitions() {
		if log, hosted := p.Log(r.identity.nodeID); hosted && !moving[log.ID] {
			found, err := layout.hasLog(log.ID)
			if err != nil {
				return err
			}
			r.survivor.MissingLogs[log.ID] = !found
		}
	}
	return nil
}

func (r *recoveryPlan) describe(options RecoverOptions) {
	found := r.survivor.Image
	r.report = RecoverReport{ClusterID: found.ClusterID, NodeID: r.identity.nodeID, LastTerm: r.survivor.LastTerm, LastIndex: found.Index,
		Responding: []int32{}, Partitions: []RecoveredPartition{}, DryRun: options.DryRun}
	r.report.Voters, _ = found.Voters()
	self, _ := found.Member(r.identity.nodeID)
	r.report.Controller, r.report.BrokersSurvive = self.Role == meta.RoleController, r.survivor.BrokersSurvive()
	if found.UsesRemoteStore() {
		r.report.RemoteStore = "read_only"
		if options.TakeStore {
			r.report.RemoteStore = "take"
		}
	}
	for topic, p := range found.Partitions() {
		state := r.survivor.State(topic, p)
		r.report.Partitions = append(r.report.Partitions, RecoveredPartition{
			Topic: topic.Name, Partition: p.ID, State: state, NeedsUncleanElection: !state.Eligible(), Reassigning: p.Reassigning(),
		})
	}
}

// judge refuses a recovery if the voters that respond form a majority together with the survivor. A port that does
// not identify itself counts as a voter.
func (r *recoveryPlan) judge(responders []cluster.Responder) {
	self, voters := r.identity.nodeID, r.report.Voters
	var available []string
	if slices.Contains(voters, self) {
		available = append(available, fmt.Sprintf("node %d is this one", self))
	}
	for _, other := range responders {
		if other.OtherGeneration {
			r.refusal = fmt.Errorf("%w: another generation of it runs at %s", ErrOtherGeneration, other.PeerAddress)
			return
		}
		if other.ID == self {
			if other.Identified {
				r.refusal = fmt.Errorf("%w: a node of this cluster runs at %s, the address of node %d", ErrQuorumIntact, other.PeerAddress, self)
			}
			continue
		}
		r.report.Responding = append(r.report.Responding, other.ID)
		switch {
		case other.Voter && other.Identified:
			available = append(available, fmt.Sprintf("node %d responds at %s", other.ID, other.PeerAddress))
		case other.Voter:
			available = append(available, fmt.Sprintf("node %d may be running, because %s accepts connections (it uses TLS, is paused or is a proxy)", other.ID, other.PeerAddress))
		}
	}
	if 2*len(available) > len(voters) {
		r.refusal = fmt.Errorf("%w: a majority of the voters %v is available: %s", ErrQuorumIntact, voters, strings.Join(available, "; "))
	}
}

// steps are the writes of a recovery, in order. Only the last one changes the metadata. The format version is
// raised before it, so that an older release never opens recovered metadata.
func (r *recoveryPlan) steps() []func() error {
	raised := r.identity
	raised.level = max(raised.level, r.image.Level())
	return []func() error{
		r.survivor.KeepOld,
		func() error { return r.survivor.Stage(r.recovery, r.image) },
		func() error { return raised.write(r.dir) },
		func() error { return clearRejoin(r.dir) }, // the only voter would wait for a cluster to join
		r.survivor.Commit,
	}
}
