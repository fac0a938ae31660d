package badblocks

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// faultyFile returns the error of each block.
type faultyFile func(block int64) error

func (f faultyFile) ReadAt(b []byte, at int64) (int, error) {
	for i := int64(0); i < int64(len(b)); i += blockBytes {
		if err := f((at + i) / blockBytes); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

func TestScanNarrowsErrorsToBlocks(t *testing.T) {
	s := scan{buffer: make([]byte, readBytes), progress: func(int64) {}}
	bad := map[int64]error{3: syscall.EIO, 255: syscall.EIO, 256: errMedium, 600: syscall.EIO}
	err := s.readFile(t.Context(), "f", faultyFile(func(block int64) error { return bad[block] }), 600*blockBytes+7, blockBytes)
	want := []Range{{"f", 3 * blockBytes, blockBytes}, {"f", 255 * blockBytes, 2 * blockBytes}, {"f", 600 * blockBytes, 7}}
	if err != nil || !slices.Equal(s.found, want) {
		t.Errorf("found %v, %v", s.found, err)
	}
	for cause, want := range map[error]error{syscall.EIO: errFailedDisk, syscall.ENOMEM: syscall.ENOMEM} {
		if err := s.readFile(t.Context(), "g", faultyFile(func(int64) error { return cause }), 1<<30, blockBytes); !errors.Is(err, want) {
			t.Errorf("every read fails with %v: got %v", cause, err)
		}
	}
}

func TestScanReportsWholeLargeSectors(t *testing.T) {
	const sector = 4 * blockBytes
	s := scan{buffer: make([]byte, readBytes), progress: func(int64) {}}
	bad := map[int64]error{5: syscall.EIO}
	err := s.readFile(t.Context(), "f", faultyFile(func(block int64) error { return bad[block] }), 3*sector, sector)
	if err != nil || !slices.Equal(s.found, []Range{{"f", sector, sector}}) {
		t.Errorf("found %v, %v", s.found, err)
	}
}

func TestZeroKeepsBlocksThatAreReadableAgain(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	if err := errors.Join(os.WriteFile(path, []byte("records"), 0o600), Zero(t.Context(), dir, []Range{{"f", 0, 7}})); !errors.Is(err, errIntermittent) {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); string(got) != "records" {
		t.Errorf("the file has %q, %v", got, err)
	}
	if _, err := os.Stat(filepath.Join(dir, MarkName)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory is marked: %v", err)
	}
}
