package server

import "ringlog/broker"

// writeIfMounted keeps a write out of the mount point of a disk whose absence has not been noticed yet.
func (s *Server) writeIfMounted(dir string, write func() error) error {
	lock := s.lock
	for i := range s.disks.disks {
		if d := &s.disks.disks[i]; d.path == dir && !d.metadata {
			lock = s.diskLock(i)
		}
	}
	_, err := within(probeTimeout, func() (struct{}, error) {
		if lock == nil || !lock.stands() {
			return struct{}{}, errNotMounted
		}
		return struct{}{}, write()
	})
	return err
}

// writeMetadataFile does the same for the metadata directory, whose absence stops the node.
func (s *Server) writeMetadataFile(write func(dir string) error) error {
	if s.metadataGone() {
		return ErrDirectoryGone
	}
	return write(s.config.DataDir)
}

func (s *Server) metadataGone() bool { return s.lock != nil && !s.lock.stands() }

// mountedMoveStore is the moveStore of a server's metadata directory.
type mountedMoveStore struct {
	moveStore
	server *Server
}

func (m mountedMoveStore) Add(move broker.RequestedMove) error {
	return m.server.writeMetadataFile(func(string) error { return m.moveStore.Add(move) })
}

func (m mountedMoveStore) Replace(moves []broker.RequestedMove) error {
	return m.server.writeMetadataFile(func(string) error { return m.moveStore.Replace(moves) })
}
