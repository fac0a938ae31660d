package main

import "syscall"

// jobProcessAttributes also ends the command if this process is killed before the jobGuard knows the command.
func jobProcessAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
