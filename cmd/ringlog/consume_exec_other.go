//go:build !linux

package main

import "syscall"

func jobProcessAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
