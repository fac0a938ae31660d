package gather

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestGroupMemoryIsTheLowestLimit(t *testing.T) {
	for _, c := range []struct {
		files map[string]string
		want  int64
	}{
		{map[string]string{"a/b/memory.max": "max", "a/b/memory.high": "max"}, 0},
		{map[string]string{"a/b/memory.max": "max", "a/b/memory.high": "2000"}, 2000},
		{map[string]string{"a/b/memory.max": "3000", "a/b/memory.high": "2000"}, 2000},
		{map[string]string{"a/b/memory.max": "1000", "a/b/memory.high": "2000"}, 1000},
		{map[string]string{"a/b/memory.max": "3000", "a/memory.high": "2000"}, 2000},
		{map[string]string{"v1/memory.limit_in_bytes": "500", "a/memory.high": "2000"}, 500},
	} {
		root := t.TempDir()
		for name, text := range c.files {
			path := filepath.Join(root, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text+"\n"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if got := groupMemory([]string{filepath.Join(root, "v1")}, root, []string{"/a/b", "/a"}); got != c.want {
			t.Errorf("%v: got %d, want %d", c.files, got, c.want)
		}
	}
}
