package server

// The checks of startup that need no other node, for `ringlog doctor`. They call the functions that startup calls, on a
// Server that opens nothing, so both reach the same decision. They neither lock nor change a directory.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"ringlog/admin/endpoint"
	"ringlog/frontend/security"
	"ringlog/meta"
	"ringlog/raftctl"
)

// ErrNotChecked says that a check has reached no decision.
var ErrNotChecked = errors.New("not checked")

// inspectedServer returns the Server that startup would prepare, but does not move the metadata.
func (c *Config) inspectedServer() (*Server, error) {
	config := *c
	config.Logger = slog.New(slog.DiscardHandler)
	r, err := config.resolve()
	if err == nil {
		r, err = r.resolveBootstrap()
	}
	if err != nil {
		return nil, err
	}
	return newServer(r), nil
}

// CheckStored returns why startup would reject what the directories hold, such as a record of security that the settings
// lack. inUse says that a node runs there. Defaults must be filled in. The error can be ErrNotChecked.
func (c *Config) CheckStored(ctx context.Context, inUse bool) error {
	s, err := c.inspectedServer()
	if err != nil {
		return err
	}
	layout, err := c.Layout()
	if err != nil {
		return err
	}
	if layout.MoveUnfinished {
		return fmt.Errorf("%w: the metadata is being moved", ErrNotChecked)
	}
	s.config.DataDir, s.found.dir = layout.MetadataDir, layout.MetadataDir
	if err := s.inspectDirectories(c); err != nil {
		return s.explainUnreadable(err)
	}
	if s.found.empty = s.hasNoMetadata(); s.found.empty {
		return s.checkStoredSecurity(ctx)
	}
	stored, unread := s.inspectMetadata(inUse)
	if s.config.peering != nil {
		s.found.stored = stored
	}
	if err := cmp.Or(s.checkStoredSecurity(ctx), s.checkClusterID()); err != nil {
		return err
	}
	switch {
	case s.config.peering != nil && unreadable(unread) && markedForRejoin(s.config.DataDir): // the quorum's replaces it
		return nil
	case unread != nil:
		return s.explainUnreadable(unread)
	case s.config.peering != nil:
		return nil
	case stored.Clustered():
		return errNeedsPeers
	}
	_, _, err = s.guard.decide(stored)
	return err
}

// inspectDirectories is claimDirectory without its changes.
func (s *Server) inspectDirectories(c *Config) error {
	dir := s.config.DataDir
	if err := cmp.Or(rejectStore(dir), rejectKafkaData(dir)); err != nil {
		return err
	}
	plan, err := c.planMetadata()
	if err != nil {
		return err
	}
	probes, err := s.config.probeDirectories(plan.probe)
	if err != nil {
		return err
	}
	kept, err := s.keptIdentity(probes)
	if err != nil {
		return err
	}
	if kept != nil {
		s.identity = *kept
	} else if s.identity, err = readOwnIdentity(dir, s.config.nodeID); err != nil && !errors.Is(err, errNoIdentity) {
		return err
	}
	return s.disks.matchDisks(probes)
}

// inspectMetadata reads a copy of a store that is in use, because its node has locked it.
func (s *Server) inspectMetadata(inUse bool) (*meta.Image, error) {
	if !inUse {
		stored, err := raftctl.ReadSurvivor(s.config.DataDir, s.config.nodeID, s.identity.clusterID)
		if err != nil {
			return nil, err
		}
		return stored.Image, nil
	}
	const attempts = 3 // a concurrent write can tear the copy
	var err error
	for range attempts {
		var copied *raftctl.Inspection
		if copied, err = raftctl.InspectCopy(raftctl.Path(s.config.DataDir)); err == nil {
			return copied.Image, nil
		}
	}
	return nil, fmt.Errorf("%w: cannot read the metadata while its node runs: %v", ErrNotChecked, err)
}

// CheckFiles returns why startup could not use the audit log or the client files of mirrors. Defaults must be filled in.
func (c *Config) CheckFiles(ctx context.Context) error {
	s, err := c.inspectedServer()
	if err != nil {
		return err
	}
	if err := s.config.checkAuditFile(); err != nil {
		return inSetting(security.AuditFile, err)
	}
	if s.config.isController() {
		return nil
	}
	return s.checkMirrorFiles(ctx)
}

// checkAuditFile leaves no file behind.
func (r *resolved) checkAuditFile() error {
	path := r.security[security.AuditFile]
	if path == "" {
		return nil
	}
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() && !info.IsDir() { // opening a pipe would disturb its reader
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if errors.Is(err, fs.ErrNotExist) {
		dir := filepath.Dir(path)
		if absolute(dir) == absolute(r.DataDir) { // startup creates it first
			return nil
		}
		if file, err = os.CreateTemp(dir, ".ringlog-doctor-"); err != nil {
			return fmt.Errorf("cannot create %s: %w", path, errors.Unwrap(err))
		}
		defer os.Remove(file.Name())
	}
	if err != nil {
		return err
	}
	return file.Close()
}

// CheckTokenKeys returns why startup could not load the key set for OAUTHBEARER. Defaults must be filled in.
func (c *Config) CheckTokenKeys(ctx context.Context) error {
	s, err := c.inspectedServer()
	if err != nil {
		return err
	}
	return s.config.loadTokenKeys(ctx)
}

// CheckPorts returns why startup could not open one of its ports. Defaults must be filled in.
func (c *Config) CheckPorts(ctx context.Context) error {
	s, err := c.inspectedServer()
	if err != nil {
		return err
	}
	probes := []startStep{blame("admin-addr", s.probeAdminPort), blame("peer-addr", s.probePeerPort)}
	if !s.config.isController() {
		probes = append(probes, blame("kafka-addr", s.probePort), blame(nativeAddrSetting, s.probeNativePort), s.probeAddedPorts)
	}
	for _, probe := range probes {
		if err := probe(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) probeAdminPort(ctx context.Context) error {
	if s.config.AdminAddr == AdminOff {
		return nil
	}
	at, err := parseAddress(s.config.AdminAddr)
	if err == nil && !s.config.AdminAllowRemote {
		err = endpoint.RequireLoopback(ctx, at.String())
	}
	if err != nil {
		return err
	}
	socket, err := new(net.ListenConfig).Listen(ctx, "tcp", at.String())
	if err == nil {
		return socket.Close()
	}
	if s.config.anyAdminPort && errors.Is(err, syscall.EADDRINUSE) {
		return nil
	}
	return err
}

func (s *Server) probePeerPort(ctx context.Context) error {
	if s.config.peering == nil {
		return nil
	}
	socket, err := s.config.peering.open(ctx, meta.NewImage(), s.config.nodeID)
	if err != nil {
		return err
	}
	return socket.Close()
}
