package devcluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const layoutFile = "cluster.json"

// Layout is what a directory remembers so that its cluster can be resumed.
type Layout struct {
	Nodes    int `json:"nodes"`
	BasePort int `json:"base_port"`
	// Controllers is the number of dedicated controllers.
	Controllers int `json:"controllers,omitempty"`
}

// ReadLayout returns the zero Layout for a directory that holds no cluster.
func ReadLayout(dir string) (layout Layout, err error) {
	if _, err := os.Stat(filepath.Join(dir, "metadata.db")); err == nil {
		return layout, fmt.Errorf("%s is the data directory of a single broker; choose another --data-dir", dir)
	}
	path := filepath.Join(dir, layoutFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return layout, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &layout)
	}
	if err != nil {
		return layout, fmt.Errorf("reading %s: %w", path, err)
	}
	return layout, nil
}

// Write stores the layout in dir.
func (l Layout) Write(dir string) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, layoutFile)
	if err := os.WriteFile(path+".new", append(text, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
