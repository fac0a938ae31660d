package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"ringlog/meta"
)

// historyName is the file, on each disk, with the latest meta.Restart when a broker last began to serve from that disk.
// It says which metadata history the logs were written in, also if the metadata is restored without them.
const historyName = "ringlog.history"

// servedOtherHistory reports whether the logs in dir may have been written under metadata that image does not continue.
func servedOtherHistory(dir string, image *meta.Image) bool {
	text, err := within(probeTimeout, func() ([]byte, error) { return os.ReadFile(filepath.Join(dir, historyName)) })
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	restart, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	return err != nil || image.LacksRestart(meta.Restart(restart))
}

// recordHistory runs after the broker's registration, before it serves. A full disk must not prevent the startup.
func (s *Server) recordHistory(image *meta.Image) {
	if image.LastRestart() == 0 {
		return
	}
	text := strconv.FormatUint(uint64(image.LastRestart()), 10) + "\n"
	for _, dir := range s.witnesses() {
		if _, err := within(probeTimeout, func() (struct{}, error) { return struct{}{}, writeHistory(dir, text) }); err != nil {
			s.config.Logger.Warn("cannot record the metadata history of a disk", "directory", dir, "error", err)
		}
	}
}

// writeHistory leaves an empty file if it fails, which needs no space and counts as another history.
func writeHistory(dir, text string) error {
	err := replaceFile(dir, historyName, text)
	if err != nil {
		return errors.Join(err, writeFile(filepath.Join(dir, historyName), ""))
	}
	return nil
}
