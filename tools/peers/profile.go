package main

import (
	"fmt"
	"time"
)

// profile scales the published rows.
type profile string

const (
	// smoke only tests the tools.
	smoke profile = "smoke"
	short profile = "short"
	full  profile = "full"
)

func (p *profile) set(name string) error {
	if *p = profile(name); *p != smoke && *p != short && *p != full {
		return fmt.Errorf("%q is not smoke, short or full", name)
	}
	return nil
}

func pick[T any](p profile, inSmoke, inShort, inFull T) T {
	return map[profile]T{smoke: inSmoke, short: inShort, full: inFull}[p]
}

func (o *options) applyProfile() {
	if o.warmMax < 0 {
		o.warmMax = pick(o.profile, 0, 5*time.Minute, 10*time.Minute)
	}
	if o.profile == smoke {
		o.touchMemory = false
	}
}
