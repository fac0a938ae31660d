package lab

import (
	"errors"
	"testing"
	"testing/synctest"
)

func TestSpaceCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			setting string
			free    []float64 // successive readings; negative is unknown
			want    error
		}{
			{"replicas=1", []float64{100}, nil},
			{"replicas=3", []float64{299, 299}, ErrTooLarge},
			{"replicas=1", []float64{0, 50, 100}, nil},
			{"replicas=1", []float64{-1}, nil},
			{"compression=lz4", nil, nil},
			{"topic_config=remote.storage.enable=true", nil, nil},
		} {
			w, err := Load("backlog", "backlog_bytes=100", test.setting)
			if err == nil {
				err = w.checkSpace(t.Context(), func() (free float64, known bool) {
					free, test.free = test.free[0], test.free[1:]
					return free, free >= 0
				})
			}
			if !errors.Is(err, test.want) {
				t.Errorf("%+v: %v", test, err)
			}
		}
	})
}
