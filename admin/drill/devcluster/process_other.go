//go:build !linux

package devcluster

import "syscall"

// processAttributes keeps the terminal's Ctrl-C from a node.
func processAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
