package server

import (
	"fmt"
	"os"
	"path/filepath"

	"ringlog/engine"
)

// AcceptLogEnds marks a data directory so that the next startup serves the logs whose last records may have been in a
// missing or damaged commit journal.
func AcceptLogEnds(dir string) error {
	logs := LogsDirectory(dir)
	if _, err := os.Stat(logs); err != nil {
		return fmt.Errorf("server: %s is not a data directory: %w", dir, err)
	}
	if err := writeFile(filepath.Join(logs, engine.AcceptEndsName), ""); err != nil {
		return fmt.Errorf("server: %w", err)
	}
	return syncDirectory(logs)
}
