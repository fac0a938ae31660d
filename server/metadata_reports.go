package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"ringlog/cluster"
	"ringlog/meta"
	"ringlog/server/internal/nodedir"
)

// A node that waits with a conflict reports it to the others, together with the access that its side has revoked. They deny
// that access too, and store the reports, because the waiting node may be stopped when they restart.

type storedReports struct {
	Version int                      `json:"version"`
	Reports []cluster.ConflictReport `json:"reports"`
}

// loadConflictReports applies the stored reports before any client is served.
func (g *metadataGuard) loadConflictReports() ([]cluster.ConflictReport, error) {
	path := filepath.Join(g.config.DataDir, nodedir.Reports)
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
	g.withdrawAccess(stored.Reports)
	return stored.Reports, nil
}

func (g *metadataGuard) applyConflictReports(reports []cluster.ConflictReport) error {
	g.withdrawAccess(reports)
	if len(reports) == 0 {
		return g.dir.Remove(nodedir.Reports)
	}
	text, err := json.Marshal(storedReports{conflictVersion, reports})
	if err != nil {
		return err
	}
	return g.dir.Replace(nodedir.Reports, string(text))
}

func (g *metadataGuard) withdrawAccess(reports []cluster.ConflictReport) {
	var withdrawals []meta.Withdrawal
	for _, r := range reports {
		if !r.Replaced {
			withdrawals = append(withdrawals, r.Withdrawal)
		}
	}
	g.config.authority.Withdraw(withdrawals)
}
