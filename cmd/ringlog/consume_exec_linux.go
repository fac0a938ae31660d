package main

import "syscall"

// jobProcessAttributes also ends the command if this process is killed, since its job then goes to another worker.
func jobProcessAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
