package server

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ringlog/broker"
	"ringlog/engine"
)

const (
	// movesName is the file in the metadata directory with the requested moves between disks. See docs/format/moves.md.
	movesName = "ringlog.moves"
	// movesHeader is its first line.
	movesHeader = "ringlog moves 1"
)

// moveStore implements broker.MoveStore in a directory.
type moveStore string

// moveLine begins with a line break, so that an append is readable after a torn one.
func moveLine(m broker.RequestedMove) string {
	kind := "move"
	if m.Drain {
		kind = "drain"
	}
	return fmt.Sprintf("\n%s %s %s", m.Log, m.Target, kind)
}

func sortedMoves(moves []broker.RequestedMove) []broker.RequestedMove {
	return slices.SortedFunc(slices.Values(moves), func(a, b broker.RequestedMove) int { return bytes.Compare(a.Log[:], b.Log[:]) })
}

func (dir moveStore) Load() ([]broker.RequestedMove, error) {
	path := filepath.Join(string(dir), movesName)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	header, lines, _ := strings.Cut(string(text), "\n")
	if header != movesHeader {
		return nil, errors.Join(fmt.Errorf("%s does not begin with %q", path, movesHeader), dir.Replace(nil))
	}
	last := make(map[engine.LogID]broker.RequestedMove)
	for line := range strings.Lines(lines) {
		var m broker.RequestedMove
		var log, target, kind string
		if _, err := fmt.Sscan(line, &log, &target, &kind); err != nil || !parseID(m.Log[:], log) || !parseID(m.Target[:], target) || kind != "move" && kind != "drain" {
			continue // a torn append, which was not acknowledged
		}
		m.Drain = kind == "drain"
		if last[m.Log] = m; m.Target == (engine.DiskID{}) {
			delete(last, m.Log)
		}
	}
	return sortedMoves(slices.Collect(maps.Values(last))), nil
}

func (dir moveStore) Add(m broker.RequestedMove) error {
	file, err := os.OpenFile(filepath.Join(string(dir), movesName), os.O_APPEND|os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return dir.Replace([]broker.RequestedMove{m})
	} else if err != nil {
		return err
	}
	_, err = file.WriteString(moveLine(m))
	return errors.Join(err, file.Sync(), file.Close())
}

func (dir moveStore) Replace(moves []broker.RequestedMove) error {
	if len(moves) == 0 {
		return removeDurably(string(dir), movesName)
	}
	var text strings.Builder
	text.WriteString(movesHeader)
	for _, m := range sortedMoves(moves) {
		text.WriteString(moveLine(m))
	}
	return replaceFile(string(dir), movesName, text.String())
}
