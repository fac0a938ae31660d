package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"ringlog/meta"
)

// historyName is the file, on each disk, that says which metadata history its logs were written in, and which deletions
// are foreign to them. It still does if the metadata is restored without the logs. See docs/format/metadata.md.
const historyName = "ringlog.history"

// historyText is the content of historyName for a registered broker.
func historyText(node int32, image *meta.Image, isForeign func(meta.LogID) bool) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%d %d\n", image.LastRestart(), registrationOf(node, image))
	for id := range recordedDeletions(image) {
		if isForeign(id) {
			text.WriteString(id.String() + "\n")
		}
	}
	return text.String()
}

func registrationOf(node int32, image *meta.Image) int64 {
	if b, registered := image.Broker(node); registered {
		return b.Epoch
	}
	return 0
}

// deletionsForeignTo returns the deletions that must not remove the logs of a disk whose historyName has that text.
// current is the quorum's metadata before the broker registers.
func deletionsForeignTo(text string, node int32, current *meta.Image) (ids []meta.LogID) {
	var restart meta.Restart
	var epoch int64
	first, rest, _ := strings.Cut(text, "\n")
	_, err := fmt.Sscanf(first, "%d %d", &restart, &epoch)
	if err != nil || current.LacksRestart(restart) || restart == 0 && epoch != registrationOf(node, current) {
		return foreignDeletions(nil, current, false)
	}
	for id := range strings.FieldsSeq(rest) {
		ids = append(ids, parseLogID(id))
	}
	return ids
}

// readHistories returns the deletions that are foreign to any online disk. An unreadable file counts as another history.
func (s *Server) readHistories(current *meta.Image) (ids []meta.LogID) {
	for _, dir := range s.witnesses() {
		text, err := within(probeTimeout, func() ([]byte, error) { return os.ReadFile(filepath.Join(dir, historyName)) })
		if !errors.Is(err, fs.ErrNotExist) {
			ids = append(ids, deletionsForeignTo(string(text), s.config.nodeID, current)...)
		}
	}
	return ids
}

// keepHistory writes historyName after the broker's registration, before it serves, and again when another node has
// restarted: a broker can change histories without a restart of its own.
func (s *Server) keepHistory(image *meta.Image) {
	if s.cluster == nil {
		return
	}
	s.writeHistories(image)
	last := image.LastRestart()
	unsubscribe := s.controller.Subscribe(image, func(_ meta.Delta, next *meta.Image) {
		if next.LastRestart() != last {
			last = next.LastRestart()
			s.writeHistories(next)
		}
	})
	s.background.Go(func() {
		<-s.stopping
		unsubscribe()
	})
}

// writeHistories only logs errors, because a full disk must not prevent the startup.
func (s *Server) writeHistories(image *meta.Image) {
	text := historyText(s.config.nodeID, image, s.foreign.contains)
	for _, dir := range s.witnesses() {
		if _, err := within(probeTimeout, func() (struct{}, error) { return struct{}{}, writeHistory(dir, text) }); err != nil {
			s.config.Logger.Warn("cannot record the metadata history of a disk", "directory", dir, "error", err)
		}
	}
}

// writeHistory leaves an empty file if it fails, which needs no space and counts as another history.
func writeHistory(dir, text string) error {
	if err := replaceFile(dir, historyName, text); err != nil {
		return errors.Join(err, writeFile(filepath.Join(dir, historyName), ""))
	}
	return nil
}
