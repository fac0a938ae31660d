//go:build !linux

package lab

func readSocket(int) socketState { return socketState{} }
