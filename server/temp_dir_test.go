package server

import (
	"testing"

	"ringlog/test/kit/testenv"
)

// diskTempDir is t.TempDir for the tests of disks, which start hundreds of brokers that create and sync many files. The
// first temporary directory of a test decides where its others are.
func diskTempDir(t *testing.T) string {
	t.Setenv("GOTMPDIR", testenv.TempRoot())
	return t.TempDir()
}

func enterTempDir(t *testing.T) { t.Chdir(diskTempDir(t)) }
