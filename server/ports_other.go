//go:build !linux

package server

// reservePorts does nothing: only Linux lets a listener bind beside a placeholder socket.
func (*resolved) reservePorts() (release func()) { return func() {} }
