//go:build !linux

package raftctl

import "os"

func scratchFile() (*os.File, error) { return unlinkedFile() }
