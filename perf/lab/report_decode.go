package lab

// encoding/json gives no position for some errors and no key for others. After a failure,
// this file walks the document's tokens to find both.

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// DecodeReport is json.Unmarshal for the text of the file at path. Its errors name the line and the key.
func DecodeReport[T any](path string, text []byte, report *T) error {
	err := json.Unmarshal(text, report)
	if err == nil {
		return nil
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		at := findValue(text, func(jsonValue) bool { return false })
		at.end = max(0, syntax.Offset-1)
		return at.reject(path, text, "not a JSON report: "+err.Error())
	}
	at := findValue(text, func(v jsonValue) bool {
		failed := json.Unmarshal(v.isolated(), new(T))
		err = cmp.Or(failed, err)
		return failed != nil
	})
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return at.reject(path, text, "unexpected "+mismatch.Value)
	}
	return at.reject(path, text, err.Error())
}

// rejectKey returns an error at a key such as runs[0].seconds or, if that is absent, at its nearest parent.
func rejectKey(path string, text []byte, key, message string) error {
	var nearest jsonValue
	findValue(text, func(v jsonValue) bool {
		if v.key() == key || strings.HasPrefix(key, v.key()+".") {
			nearest = v
		}
		return v.key() == key
	})
	return fmt.Errorf("%s:%d: %s: %s", path, nearest.line(text), key, message)
}

// jsonValue is a scalar, or the start of an object or array.
type jsonValue struct {
	parents []jsonParent
	literal string // empty objects and arrays stand for all
	end     int64
}

// jsonParent is the position within one object or array.
type jsonParent struct {
	array, named bool
	name         string
	index        int
}

// findValue returns the first value that matches, or else the place where the valid text ends.
func findValue(text []byte, matches func(jsonValue) bool) (v jsonValue) {
	const depthMax = 32
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	for {
		token, err := decoder.Token()
		if err != nil || len(v.parents) > depthMax {
			return v
		}
		v.literal, v.end = string(bytes.TrimLeft(text[v.end:decoder.InputOffset()], " \t\r\n,:")), decoder.InputOffset()
		last := len(v.parents) - 1
		switch {
		case v.literal == "}", v.literal == "]":
			v.parents = v.parents[:last]
		case last >= 0 && !v.parents[last].array && !v.parents[last].named:
			v.parents[last].name, v.parents[last].named = token.(string)
			continue
		case v.literal == "{", v.literal == "[":
			if v.literal += map[string]string{"{": "}", "[": "]"}[v.literal]; matches(v) {
				return v
			}
			v.parents = append(v.parents, jsonParent{array: v.literal == "[]"})
			continue
		case matches(v):
			return v
		}
		if last = len(v.parents) - 1; last >= 0 {
			v.parents[last].named = false
			v.parents[last].index++
		}
	}
}

// isolated returns a document with only this value.
func (v jsonValue) isolated() []byte {
	text := v.literal
	for _, parent := range slices.Backward(v.parents) {
		if name, _ := json.Marshal(parent.name); parent.array { // a string always encodes
			text = "[" + text + "]"
		} else {
			text = "{" + string(name) + ":" + text + "}"
		}
	}
	return []byte(text)
}

func (v jsonValue) key() (key string) {
	for _, parent := range v.parents {
		if parent.array {
			key += fmt.Sprintf("[%d]", parent.index)
		} else if parent.name != "" {
			key += "." + strings.Trim(strconv.Quote(parent.name), `"`)
		}
	}
	return strings.TrimPrefix(key, ".")
}

func (v jsonValue) line(text []byte) int { return 1 + bytes.Count(text[:v.end], []byte("\n")) }

func (v jsonValue) reject(path string, text []byte, message string) error {
	if key := v.key(); key != "" {
		message = key + ": " + message
	}
	return fmt.Errorf("%s:%d: %s", path, v.line(text), message)
}
