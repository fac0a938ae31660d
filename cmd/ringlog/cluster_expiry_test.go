package main

import (
	"errors"
	"strings"
	"testing"

	"ringlog/admin/clusterstatus"
	"ringlog/internal/adminwire"
)

func TestResumeFailsIfABrokerIsUnknown(t *testing.T) {
	brokers := []clusterstatus.BrokerExpiry{{Broker: 1, Expiry: &adminwire.Expiry{}}, {Broker: 2, Resumed: true}, {Broker: 3, Error: "no"}, {Broker: 4}}
	if err := resumeFailure(brokers[:2]); err != nil {
		t.Error(err)
	}
	for from, want := range map[int]exitCode{2: exitRefused, 3: exitUnreachable} {
		f, ok := errors.AsType[*failure](resumeFailure(brokers[from:]))
		if !ok || f.code != want || !strings.Contains(f.cause.Error(), "broker 4") {
			t.Errorf("%v: %+v", brokers[from:], f)
		}
	}
}
