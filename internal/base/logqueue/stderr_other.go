//go:build !unix

package logqueue

func discardStandardError() {}
