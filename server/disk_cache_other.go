//go:build !linux

package server

import "errors"

const canDropCache = false

func dropPages(string) error { return errors.ErrUnsupported }
