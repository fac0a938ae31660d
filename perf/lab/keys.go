package lab

import (
	"encoding"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"ringlog/internal/base/flattoml"
	"ringlog/internal/base/units"
	"ringlog/meta"
)

// caselessKeys take one of a few names.
var caselessKeys = []string{"protocol", "durability", "acks", "compression"}

// canonicalKey also accepts the spelling of a flag.
func canonicalKey(key string) string {
	return strings.ReplaceAll(strings.ToLower(strings.TrimSpace(key)), "-", "_")
}

// set assigns a value to the field that has key as its TOML name.
func (w *Workload) set(key string, value flattoml.Entry) error {
	var keys []string
	for field, target := range reflect.ValueOf(w).Elem().Fields() {
		if name := field.Tag.Get("toml"); name == "-" {
			continue
		} else if name != key {
			keys = append(keys, name)
		} else if err := setField(key, target, value); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		} else {
			return nil
		}
	}
	if similar, ok := meta.Nearest(key, keys); ok {
		return fmt.Errorf("unknown key %q; did you mean %s?", key, similar)
	}
	return fmt.Errorf("unknown key %q (valid keys: %s)", key, strings.Join(keys, ", "))
}

func setField(key string, field reflect.Value, value flattoml.Entry) (err error) {
	switch {
	case value.Err != nil:
		return value.Err
	case field.Kind() != reflect.Slice && value.IsList:
		return errors.New("takes one value, not a list")
	case field.Kind() != reflect.Slice:
		return setScalar(key, field, value.Values[0])
	}
	items := value.Values
	if !value.IsList && field.Type().Elem().Kind() != reflect.String {
		// The brackets remain of rates=[20k,40k], which is not TOML.
		if items, err = units.List(strings.Trim(items[0], "[]")); err != nil {
			return err
		}
	}
	field.Set(reflect.MakeSlice(field.Type(), len(items), len(items)))
	for i, item := range items {
		if err := setScalar(key, field.Index(i), item); err != nil {
			return err
		}
	}
	return nil
}

// setScalar chooses the parser by the field's type and name.
func setScalar(key string, field reflect.Value, text string) error {
	if slices.Contains(caselessKeys, key) {
		text = strings.ToLower(strings.TrimSpace(text))
	}
	if custom, ok := reflect.TypeAssert[encoding.TextUnmarshaler](field.Addr()); ok {
		return custom.UnmarshalText([]byte(text))
	}
	switch {
	case field.CanInt() && strings.Contains(key, "bytes"):
		return store(field, units.Bytes, text)
	case field.CanInt():
		return store(field, units.Count, text)
	case key == "rate", key == "rates":
		return store(field, units.Rate, text)
	case key == "compressibility":
		return store(field, units.Fraction, text)
	case field.CanFloat():
		return store(field, units.Number, text)
	case field.Kind() == reflect.Bool:
		return store(field, units.Switch, text)
	case key == "topic_config":
		return store(field, topicSetting, text)
	}
	field.SetString(text)
	return nil
}

func store[T int64 | float64 | bool | string](field reflect.Value, parse func(string) (T, error), text string) error {
	value, err := parse(text)
	if err == nil {
		field.Set(reflect.ValueOf(value).Convert(field.Type()))
	}
	return err
}

// topicSetting converts the unit in name=value. A very short retention keeps it, so that the workload can be read again.
func topicSetting(text string) (string, error) {
	name, value, found := strings.Cut(text, "=")
	if !found {
		return text, nil // Workload.rules reports it
	}
	name, value = strings.TrimSpace(name), strings.TrimSpace(value)
	plain, err := units.EnteredSetting(name, value)
	if _, needsUnit := units.EnteredSetting(name, plain); needsUnit == nil {
		value = plain
	}
	return name + "=" + value, err
}
