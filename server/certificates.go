package server

import (
	"context"
	"time"
)

// certificateInterval is how often TLS files are checked without a handshake.
const certificateInterval = 2 * time.Second

func (s *Server) watchCertificates() {
	ticker := time.NewTicker(certificateInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.stopping:
			return
		case <-ticker.C:
			s.config.authority.ReloadTLS()
		}
	}
}

// peerDefects returns why peers reject this broker's certificate, and why they might.
func (r *resolved) peerDefects() (certain, possible error) {
	if r.peerFiles == nil {
		return nil, nil
	}
	return r.peerFiles.PeerDefects()
}

// checkPeerCertificate stops a new node that could not join, and logs the defects otherwise.
func (s *Server) checkPeerCertificate(context.Context) error {
	certain, possible := s.config.peerDefects()
	if certain != nil && !s.identity.formatted && len(s.config.peering.seeds) > 1 {
		return certain
	}
	if certain != nil {
		s.config.Logger.Error("this broker cannot connect with other brokers until its certificate is replaced", "error", certain)
	}
	if possible != nil {
		s.config.Logger.Warn("other brokers may reject the peer certificate", "error", possible)
	}
	return nil
}

// requirePeerCertificate stops a member that would wait forever for the quorum. The sole voter needs no peer.
func (s *Server) requirePeerCertificate() error {
	certain, _ := s.config.peerDefects()
	if voters, _ := s.controller.Image().Voters(); len(voters) == 0 || len(voters) == 1 && voters[0] == s.config.nodeID {
		return nil
	}
	return certain
}
