package server

import (
	"ringlog/engine"
	"ringlog/meta"
)

// reopensByItself reports whether a disk that is offline or has a write failure needs nothing but a working device.
func (s *Server) reopensByItself(d engine.DiskStatus) bool {
	return (d.Err != nil || d.WriteFailed) && !d.NeedsRestart && canDropCache && s.controller.Image().Finalized(meta.FeatureDiskRecovery)
}
