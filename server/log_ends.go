package server

import (
	"fmt"
	"os"

	"ringlog/engine"
	"ringlog/server/internal/nodedir"
)

// AcceptLogEnds marks a data directory so that the next startup serves the logs whose last records may have been in a
// missing or damaged commit journal.
func AcceptLogEnds(dir string) error {
	logs := LogsDirectory(dir)
	if _, err := os.Stat(logs); err != nil {
		return fmt.Errorf("server: %s is not a data directory: %w", dir, err)
	}
	return nodedir.Mark(logs, engine.AcceptEndsName, "")
}
