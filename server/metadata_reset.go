package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/cluster"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// A reset gives a node whose metadata.db is missing or corrupt the state of one whose metadata disk was replaced: it keeps
// its directory id and its logs, and protects them in the metadata that it founds or joins. No part of the old file and no
// earlier copy is used, because the changes that they lack may have revoked a password or deleted a topic.

// Errors of ResetMetadata. It also returns ErrNoData and a *LockedError.
var (
	// ErrMetadataExists is returned if this node or one of its peers has metadata that can be read.
	ErrMetadataExists = errors.New("server: the metadata is not lost")
	// ErrPeersNeeded is returned for a member of a cluster if ResetOptions.Peers is empty.
	ErrPeersNeeded = errors.New("server: the directory belongs to a cluster, whose other nodes may have the metadata")
)

// ResetOptions configures ResetMetadata.
type ResetOptions struct {
	// Peers is the node's peers setting. These nodes are asked whether they have the metadata.
	Peers string
	// Confirm is called before anything changes. An error cancels the reset.
	Confirm func(ResetReport) error
}

// ResetReport describes a node whose metadata cannot be read.
type ResetReport struct {
	ClusterID string `json:"cluster_id"`
	NodeID    int32  `json:"node_id"`
	// Cause is why the metadata cannot be read, and Loss what the reset gives up.
	Cause string `json:"cause"`
	Loss  string `json:"loss"`
	// SilentPeers did not respond, and may have the metadata.
	SilentPeers []string `json:"silent_peers,omitempty"`
	// OlderCopies are readable files that a recovery or a rejoin has left. They are not used.
	OlderCopies []string `json:"older_copies,omitempty"`
	// CorruptFile is where the corrupt file is kept.
	CorruptFile string `json:"corrupt_file,omitempty"`
	Reset       bool   `json:"reset"`
}

// ResetMetadata lets the stopped node in dir start without its missing or corrupt metadata. It deletes nothing, and can be
// repeated after an interruption. A node with several directories is named as for InspectLayout.
func ResetMetadata(ctx context.Context, dir string, options ResetOptions) (ResetReport, error) {
	dir, err := metadataDirOf(dir)
	if err != nil {
		return ResetReport{}, err
	}
	if _, err := readIdentity(dir); errors.Is(err, fs.ErrNotExist) {
		return ResetReport{}, fmt.Errorf("%w: no broker has stored metadata in %s", ErrNoData, dir)
	}
	release, err := lockToReplace(dir)
	if err != nil {
		return ResetReport{}, err
	}
	defer release()
	id, err := readIdentity(dir)
	if err != nil {
		return ResetReport{}, err
	}
	report, err := planReset(ctx, dir, id, options.Peers)
	if err == nil && options.Confirm != nil {
		err = options.Confirm(report)
	}
	if err != nil {
		return report, err
	}
	for _, step := range resetSteps(dir, id, report.CorruptFile) {
		if err := step(); err != nil {
			return report, err
		}
	}
	report.Reset = true
	return report, nil
}

func unreadable(err error) bool {
	return errors.Is(err, raftctl.ErrCorrupt) || errors.Is(err, raftctl.ErrMissing)
}

// planReset changes nothing. REQUIRES: the directory's lock is held.
func planReset(ctx context.Context, dir string, id identity, peers string) (r ResetReport, err error) {
	_, cause := raftctl.ReadSurvivor(dir, id.nodeID, id.clusterID)
	switch {
	case cause == nil:
		return r, fmt.Errorf("%w: %s is intact", ErrMetadataExists, raftctl.Path(dir))
	case !unreadable(cause):
		return r, cause
	case errors.Is(cause, raftctl.ErrMissing) && !id.formatted && id.resetFrom == 0:
		return r, fmt.Errorf("%w: no broker has stored metadata in %s", ErrNoData, dir)
	}
	r = ResetReport{ClusterID: id.clusterID, NodeID: id.nodeID, Cause: cause.Error(), Loss: adminwire.ResetLoss}
	if r.SilentPeers, err = checkPeersLackMetadata(ctx, dir, id, peers); err != nil {
		return ResetReport{}, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return ResetReport{}, fmt.Errorf("server: %w", err)
	}
	for _, entry := range entries {
		if path := filepath.Join(dir, entry.Name()); strings.HasPrefix(path, raftctl.Path(dir)+".") {
			if _, err := raftctl.Inspect(path); err == nil {
				r.OlderCopies = append(r.OlderCopies, path)
			}
		}
	}
	if staged := raftctl.Path(dir) + ".new"; slices.Contains(r.OlderCopies, staged) { // startup would overwrite it
		return ResetReport{}, fmt.Errorf("%w: an interrupted recovery or rejoin has left %s, which can be read; move it to another directory to do without it", ErrMetadataExists, staged)
	}
	if errors.Is(cause, raftctl.ErrCorrupt) {
		r.CorruptFile = unusedPath(raftctl.Path(dir) + ".corrupt")
	}
	return r, nil
}

func unusedPath(prefix string) string {
	for n := 1; ; n++ {
		path := fmt.Sprintf("%s-%d", prefix, n)
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// checkPeersLackMetadata returns the peers that do not respond.
func checkPeersLackMetadata(ctx context.Context, dir string, id identity, peers string) (silent []string, err error) {
	entries, err := parsePeers(peers)
	if err != nil {
		return nil, fmt.Errorf("server: peers: %w", err)
	}
	if len(entries) == 0 && servedCluster(dir) {
		return nil, ErrPeersNeeded
	}
	var addresses []string
	for _, e := range entries {
		if e.id != id.nodeID {
			addresses = append(addresses, e.address.String())
		}
	}
	for i, found := range cluster.Probe(ctx, addresses) {
		switch {
		case !found.Open:
			silent = append(silent, addresses[i])
		case !found.Identified:
			return nil, fmt.Errorf("%w: a node that has it may be running, because %s accepts connections (it uses TLS, is paused or is a proxy)", ErrMetadataExists, addresses[i])
		case found.ClusterID == id.clusterID && !found.NoMetadata:
			return nil, fmt.Errorf("%w: node %d at %s has it", ErrMetadataExists, found.NodeID, addresses[i])
		}
	}
	return silent, ctx.Err()
}

// servedCluster reports whether one of the directories has held the logs of a cluster's member.
func servedCluster(dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, nodedir.History))
		return err == nil
	})
}

// resetSteps are the writes of a reset, in order. Until the last one, the node does not start.
func resetSteps(dir string, id identity, corruptFile string) []func() error {
	id.resetFrom = cmp.Or(id.resetFrom, id.level, meta.LevelInitial)
	id.formatted, id.level = false, meta.LevelMax // older releases would take it for a new node
	return []func() error{
		func() error { return clearRejoin(dir) },
		func() error {
			if corruptFile == "" {
				return nil
			}
			if err := os.Rename(raftctl.Path(dir), corruptFile); err != nil {
				return fmt.Errorf("server: %w", err)
			}
			return nodedir.Sync(dir)
		},
		func() error { return id.write(dir) },
	}
}

// findClusterAfterReset is findCluster for a node without metadata whose operator has accepted that. It still prefers
// any metadata that another node has.
func (s *Server) findClusterAfterReset(ctx context.Context) (err error) {
	dir, id := s.config.DataDir, &s.identity
	if s.config.peering == nil && servedCluster(dir) {
		return errNeedsPeers
	}
	s.found.keptFrom = id.clusterID
	if err := s.discoverCluster(ctx); err != nil {
		return err
	}
	level := meta.LevelMax
	switch {
	case s.found.joined != nil:
		quorum, err := meta.DecodeImage(s.found.joined.Image)
		if err != nil {
			return fmt.Errorf("server: %w", err)
		}
		if err := s.resumeMembership(); err != nil {
			return err
		}
		id.clusterID, level = s.found.joined.ClusterID, quorum.Level()
	case s.cluster != nil:
		level = s.cluster.FoundingLevel()
	}
	if s.found.joined == nil {
		if id.clusterID, err = clusterIDAfterReset(s.config.Cluster.ID, id.clusterID, min(level, id.resetFrom)); err != nil {
			return err
		}
		s.config.Logger.Warn("starting with empty metadata after a reset; the logs are kept", "cluster", id.clusterID, "remedy", "run ringlog cluster logs list")
	}
	if err := s.metadata.noteLostMetadata(); err != nil {
		return err
	}
	id.level = max(level, id.resetFrom)
	return s.saveClusterID()
}

// clusterIDAfterReset keeps the former id, so that the remote store is found and a node that returns with the old metadata can
// still be recovered. That needs generations and claims on both sides, which tell the two clusters apart.
func clusterIDAfterReset(configured, former string, level meta.FeatureLevel) (string, error) {
	if configured != "" || level.Has(meta.FeatureRecovery) {
		return cmp.Or(configured, former), nil
	}
	return meta.DrawClusterID(randomness)
}

// UnreadableMetadataError is what Start returns if metadata.db, or the ringlog.properties next to it, is missing, corrupt or
// another node's.
type UnreadableMetadataError struct {
	Err error
	// Remedy has the commands for this node, in backquotes.
	Remedy string
}

// Error implements error.
func (e *UnreadableMetadataError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *UnreadableMetadataError) Unwrap() error { return e.Err }

const resetEffect = ", which keeps the logs and gives up users, ACLs, settings and group offsets"

// explainOtherCluster adds the remedy for a member without metadata that was started for another cluster. Only the operator
// can tell whether that cluster has replaced the node's own or is unrelated.
func (s *Server) explainOtherCluster(err error) error {
	if s.config.peering == nil || !errors.Is(err, raftctl.ErrWrongCluster) {
		return err
	}
	dir := absolute(s.config.DataDir)
	_, cause := raftctl.ReadSurvivor(dir, s.config.nodeID, s.identity.clusterID)
	if !unreadable(cause) {
		return err
	}
	reset := adminwire.ResetStep(dir, s.config.peerList()).String()
	if s.config.peerTLS != nil || s.config.peerAccess.Key != nil { // the command cannot identify them
		reset += " while those peers are stopped"
	}
	return &UnreadableMetadataError{err, "this node's own metadata cannot be read (" + cause.Error() + ")\n" +
		"if the other cluster is unrelated, correct peers, cluster-id or the mount\n" +
		`if it has taken the place of this node's, and a node or a backup has the former metadata, see "A cluster that was founded again" in docs/operating/recovery.md` + "\n" +
		"if none has it, and the new cluster is to get this node's logs, run " + reset + resetEffect + "\n" +
		"then start this node, and `ringlog cluster status` names the logs to adopt"}
}

// explainUnreadable adds the remedy to an error from opening the metadata.
func (s *Server) explainUnreadable(err error) error {
	dir := absolute(s.config.DataDir)
	if errors.Is(err, errBadProperties) || errors.Is(err, errNotOurs) {
		if remedy := identityRemedy(dir, s.config.nodeID, len(s.config.notes.applied)+len(s.config.notes.skipped) > 0); remedy != "" {
			return &UnreadableMetadataError{err, remedy}
		}
	}
	if errors.Is(err, raftctl.ErrWrongCluster) || errors.Is(err, raftctl.ErrWrongNode) {
		if remedy := mismatchRemedy(dir); remedy != "" {
			return &UnreadableMetadataError{err, remedy}
		}
	}
	if !unreadable(err) {
		return err
	}
	join, reset := adminwire.JoinStep(dir).String(), adminwire.ResetStep(dir, s.config.peerList()).String()
	switch {
	case s.config.peering != nil:
		return &UnreadableMetadataError{err, "if another node has the metadata, run " + join + " and start this node again\nif no broker or controller has it, run " + reset + " on each" + resetEffect}
	case servedCluster(s.config.DataDir):
		return errors.Join(errNeedsPeers, err)
	}
	return &UnreadableMetadataError{err, "restore a backup of the node, or run " + reset + resetEffect}
}

// peerList is the --peers of a command for this node.
func (r *resolved) peerList() string {
	p := r.peering
	if p == nil {
		return ""
	}
	own := fmt.Sprintf("%d@%s", r.nodeID, p.advertise(p.listen)) // the first node of a cluster needs no list
	return cmp.Or(strings.Join(splitList(r.Cluster.Peers), ","), own)
}
