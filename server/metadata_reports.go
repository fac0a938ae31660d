package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"ringlog/internal/cluster"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

type storedReports struct {
	Version int                      `json:"version"`
	Reports []cluster.ConflictReport `json:"reports"`
}

// loadConflictReports applies the stored reports before any client is served.
func (s *Server) loadConflictReports() ([]cluster.ConflictReport, error) {
	path := filepath.Join(s.config.DataDir, nodedir.Reports)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var stored storedReports
	if err == nil {
		err = cmp.Or(checkConflictVersion(text), json.Unmarshal(text, &stored))
	}
	if err != nil {
		return nil, fmt.Errorf("server: reading %s, which restricts access during a metadata conflict; remove it to start without that: %w", path, err)
	}
	s.withdrawAccess(stored.Reports)
	return stored.Reports, nil
}

func (s *Server) applyConflictReports(reports []cluster.ConflictReport) error {
	s.withdrawAccess(reports)
	if len(reports) == 0 {
		return s.lock.Remove(nodedir.Reports)
	}
	text, err := json.Marshal(storedReports{conflictVersion, reports})
	if err != nil {
		return err
	}
	return s.lock.Replace(nodedir.Reports, string(text))
}

func (s *Server) withdrawAccess(reports []cluster.ConflictReport) {
	var withdrawals []meta.Withdrawal
	for _, r := range reports {
		if !r.Replaced {
			withdrawals = append(withdrawals, r.Withdrawal)
		}
	}
	s.config.authority.Withdraw(withdrawals)
}
