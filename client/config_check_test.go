package client

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

// expectEveryNumberChecked sets each duration and count of a valid configuration in turn to a value that cannot be meant.
func expectEveryNumberChecked[C any](t *testing.T, valid C, check func(*C) error) {
	t.Helper()
	if config := valid; check(&config) != nil {
		t.Fatalf("%+v is not valid", valid)
	}
	for field := range reflect.TypeFor[C]().Fields() {
		value, found := map[reflect.Type]int64{reflect.TypeFor[time.Duration](): 5, reflect.TypeFor[int](): -5}[field.Type]
		if !found {
			continue
		}
		config := valid
		reflect.ValueOf(&config).Elem().FieldByIndex(field.Index).SetInt(value)
		if err := check(&config); !strings.Contains(fmt.Sprint(err), field.Name) {
			t.Errorf("%T with a %s of %d: %v", valid, field.Name, value, err)
		}
	}
}

func TestEveryNumberOfAConfigIsChecked(t *testing.T) {
	topics := []string{"t"}
	expectEveryNumberChecked(t, Config{Brokers: []string{"a:1"}}, (*Config).check)
	expectEveryNumberChecked(t, ProducerConfig{TransactionalID: "x"}, (*ProducerConfig).normalize)
	expectEveryNumberChecked(t, ConsumerConfig{Group: "g", Topics: topics}, (*ConsumerConfig).normalize)
	expectEveryNumberChecked(t, WorkerConfig{Group: "g", Topics: topics}, (*WorkerConfig).normalize)
}

func TestMalformedAddressIsNoOutage(t *testing.T) {
	for _, address := range []string{"", "localhost", "localhost:1,localhost:2", " localhost:1", "tcp://localhost:1", "localhost:99999", "user:secret@localhost:1"} {
		_, err := Dial(t.Context(), Config{Brokers: []string{address}})
		if !errors.Is(err, ErrInvalidRequest) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", address, err)
		}
	}
	if err := (&Config{Brokers: []string{"[::1]:9", ":9", "log-1.example:9"}}).check(); err != nil {
		t.Error(err)
	}
}
