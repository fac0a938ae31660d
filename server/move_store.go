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
	"ringlog/server/internal/nodedir"
)

// movesHeader is the first line of the file.
const movesHeader = "ringlog moves 1"

// moveStore implements broker.MoveStore in the metadata directory. See docs/internals/format/moves.md.
type moveStore struct{ dir *nodedir.Dir }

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

func (s moveStore) Load() ([]broker.RequestedMove, error) {
	path := filepath.Join(s.dir.Path(), nodedir.Moves)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	header, lines, _ := strings.Cut(string(text), "\n")
	if header != movesHeader {
		return nil, errors.Join(fmt.Errorf("%s does not begin with %q", path, movesHeader), s.Replace(nil))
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

func (s moveStore) Add(m broker.RequestedMove) error {
	if _, err := os.Stat(filepath.Join(s.dir.Path(), nodedir.Moves)); errors.Is(err, fs.ErrNotExist) {
		return s.Replace([]broker.RequestedMove{m})
	}
	return s.dir.Write(func(dir string) error { return nodedir.Append(dir, nodedir.Moves, moveLine(m)) })
}

func (s moveStore) Replace(moves []broker.RequestedMove) error {
	if len(moves) == 0 {
		return s.dir.Remove(nodedir.Moves)
	}
	var text strings.Builder
	text.WriteString(movesHeader)
	for _, m := range sortedMoves(moves) {
		text.WriteString(moveLine(m))
	}
	return s.dir.Replace(nodedir.Moves, text.String())
}
