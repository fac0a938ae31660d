package server

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"ringlog/meta"
	"ringlog/raftctl"
	"ringlog/server/internal/nodedir"
)

// A node that has lost its metadata directory keeps its other disks, once the operator has marked a replacement. It takes its
// directory id from their labels. So its cluster knows it and keeps its replicas, and the old directory still works if it is found.

const lostClusterSetting = "ringlog.lost.cluster.id"

func (p probe) labelled() bool { return p.label != nil }

// checkKeptDisks returns an error unless a node without an identity may start with the labelled disks among listed.
// metadata is what its metadata directory holds.
func checkKeptDisks(metadata probe, listed []probe) error {
	first := listed[slices.IndexFunc(listed, probe.labelled)]
	var lastUse diskRecord
	for _, p := range listed {
		switch {
		case !p.labelled():
		case p.label.owner != first.label.owner:
			spare := p
			if p.logs && !first.logs {
				spare = first
			}
			return fmt.Errorf("%w: %s and %s are disks of different nodes; mount the right disks, or, to do without the logs of one, %s", ErrWrongNode, first.path, p.path, replaceInPlace(spare.path))
		default:
			lastUse.seen = max(lastUse.seen, p.labelledAt)
		}
	}
	if !metadata.replaces(lastUse) {
		remedy := "mount an empty one at " + metadata.path + " and run ringlog disk replace " + metadata.path
		if metadata.replace && metadata.empty() {
			remedy = fmt.Sprintf("run ringlog disk replace %s again with a correct clock (its mark of %s is older than the disks' last use at %s)", metadata.path,
				time.Unix(0, metadata.markedAt).Format(time.RFC3339), time.Unix(0, lastUse.seen).Format(time.RFC3339))
		}
		if metadata.labelled() {
			remedy = "set " + metadataDirSetting + " to an empty directory and run ringlog disk replace on that"
		}
		return fmt.Errorf("%w: %s is a disk of node %d, whose metadata was in %s; mount that directory and list it in log.dirs or %s, "+
			"or, if it is lost, %s, which keeps the logs on the other disks", errNotOurs, first.path, first.label.nodeID, first.label.metadataDir, metadataDirSetting, remedy)
	}
	for _, p := range listed {
		switch {
		case p.labelled(), p.replaces(lastUse):
		case p.empty():
			return fmt.Errorf("%w: %s is empty or missing, and may be a disk of node %d that is not mounted; mount it, or run ringlog disk replace %s",
				errNotOurs, p.path, first.label.nodeID, p.path)
		default:
			return p.notNew()
		}
	}
	return nil
}

// identityOfKeptDisks returns the identity of the node that owns the labelled disks among listed. Its cluster id is new,
// and holds only if the node founds a cluster.
func identityOfKeptDisks(metadataDir string, listed []probe, random io.Reader) (id identity, err error) {
	label := listed[slices.IndexFunc(listed, probe.labelled)].label
	id = identity{nodeID: label.nodeID, directoryID: label.owner, level: meta.FeatureDisks.Level()}
	id.readsEnvironment = keptVariableUse(metadataDir, listed) != variablesSkipped // Sources.Load has asked if that matters
	if id.clusterID, err = meta.DrawClusterID(random); err != nil {
		return id, fmt.Errorf("server: %w", err)
	}
	lost := diskRecord{path: absolute(metadataDir)} // stands for the lost disks, which startup then gives up
	if _, err := io.ReadFull(random, lost.id[:]); err != nil {
		return id, fmt.Errorf("server: generating a disk id: %w", err)
	}
	id.replacement = lost.id.String()
	records := []diskRecord{lost}
	for _, p := range listed {
		if p.labelled() {
			if p.label.move.count > id.move.count {
				id.move = p.label.move
			}
			records = append(records, diskRecord{id: p.label.id, run: p.label.run, path: p.path, seen: p.labelledAt})
		}
	}
	id.disks = formatDiskRecords(records)
	return id, nil
}

// keptIdentity returns the identity for a node that has labelled disks and none of its own, and nil for any other node.
// probeDirectories has checked them.
func (s *Server) keptIdentity(listed []probe) (*identity, error) {
	dir := s.config.DataDir
	if _, err := os.Stat(filepath.Join(dir, nodedir.Properties)); !errors.Is(err, fs.ErrNotExist) || !slices.ContainsFunc(listed, probe.labelled) {
		return nil, nil
	}
	id, err := identityOfKeptDisks(dir, listed, randomness)
	if err != nil {
		return nil, err
	}
	if id.nodeID != s.config.nodeID {
		return nil, fmt.Errorf("%w: the disks in log.dirs belong to node %d, this broker has node.id=%d", ErrWrongNode, id.nodeID, s.config.nodeID)
	}
	for _, p := range listed {
		if _, err := os.Stat(filepath.Join(p.path, nodedir.History)); err == nil && s.config.peering == nil {
			return nil, errNeedsPeers
		}
	}
	if _, err := planDisks(id, dir, listed, probeAll); err != nil {
		return nil, err
	}
	return &id, nil
}

// keepDisks writes the result of keptIdentity.
func (s *Server) keepDisks(listed []probe) error {
	dir := s.config.DataDir
	id, err := s.keptIdentity(listed)
	if id == nil {
		return err
	}
	s.config.Logger.Warn("metadata directory replaced; the logs on the other disks are kept", "directory", dir, "cluster", clusterOfDisks(listed))
	id.level = meta.LevelMax // until it has found its cluster, because older releases would take it for a new node
	if err := id.write(dir); err != nil {
		return err
	}
	return nodedir.Remove(dir, nodedir.Replace)
}

// clusterOfDisks returns the cluster that the newest label among listed names, or "".
func clusterOfDisks(listed []probe) string { return newestLabel(listed).clusterID }

func newestLabel(listed []probe) (newest diskLabel) {
	for _, p := range listed {
		if p.labelled() && p.label.run >= newest.run {
			newest = *p.label
		}
	}
	return newest
}

// clusterToJoin returns the only cluster that a node without metadata may join, or "" for any. configured is the setting
// cluster-id, keptFrom the cluster of the node's disks, and lost the one that the operator has given up.
func clusterToJoin(configured, keptFrom, lost string) (string, error) {
	switch {
	case keptFrom == "" || keptFrom == lost:
		return configured, nil
	case cmp.Or(configured, keptFrom) != keptFrom:
		return "", fmt.Errorf("%w: the disks have cluster id %s, but cluster-id is %s; correct it, %s", raftctl.ErrWrongCluster, keptFrom, configured, lostClusterRemedy(keptFrom))
	}
	return keptFrom, nil
}

func lostClusterRemedy(id string) string {
	return fmt.Sprintf("or, if that cluster has lost all its metadata and a new one is to get this node's logs, start with --set %s=%s", lostClusterSetting, id)
}

// checkFounding keeps a wrong address or absent peers from making a node with kept disks found a cluster.
func (s *Server) checkFounding() error {
	if s.cluster == nil || s.found.keptFrom == "" || s.config.value(lostClusterSetting) == s.found.keptFrom {
		return nil
	}
	return fmt.Errorf("server: found no member of cluster %s, to which the disks belong; check peers and start the other nodes, %s", s.found.keptFrom, lostClusterRemedy(s.found.keptFrom))
}

// resumeMembership treats a node without metadata as a restarted member if the cluster that it has joined knows its directory.
func (s *Server) resumeMembership() error {
	quorum, err := meta.DecodeImage(s.found.joined.Image)
	if err != nil {
		return fmt.Errorf("server: %w", err)
	}
	if b, registered := quorum.Broker(s.config.nodeID); !registered || b.DirectoryID != s.identity.directoryID {
		return nil
	}
	s.found.empty, s.found.interrupted = false, true
	return s.metadata.distrustRemovals(nil, quorum, false)
}
