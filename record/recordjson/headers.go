package recordjson

import (
	"errors"

	"ringlog/record"
)

// ErrTooManyHeaders is returned beyond Limits.Headers.
var ErrTooManyHeaders = errors.New("too many headers")

// headers reads a list of objects, kcat's list of alternating names and values, one object, or null.
func (s *Scanner) headers() (list []record.Header, err error) {
	add := func(h record.Header, err error) error {
		if s.headerCount++; s.limits.Headers > 0 && s.headerCount > s.limits.Headers {
			return ErrTooManyHeaders
		}
		list = append(list, h)
		return err
	}
	switch s.Peek() {
	case '{':
		err = s.Object(func(name []byte) error {
			content, err := s.Content()
			return add(record.Header{Key: name, Value: content}, err)
		})
	case '[':
		flat := false
		err = s.Array(func() error {
			if flat = flat || len(list) == 0 && s.Peek() == '"'; flat {
				return add(s.headerPair())
			}
			return add(s.headerObject())
		})
	default:
		if content, err := s.Content(); err != nil || content != nil {
			return nil, errors.New(`"headers" must be an array or an object`)
		}
	}
	return list, err
}

func (s *Scanner) headerPair() (h record.Header, err error) {
	if h.Key, err = s.Content(); err != nil {
		return h, err
	}
	if h.Key == nil || !s.take(',') {
		return h, errors.New(`"headers" must be objects, or alternate names and values`)
	}
	h.Value, err = s.Content()
	return h, err
}

func (s *Scanner) headerObject() (h record.Header, err error) {
	var m members
	err = s.Object(func(text []byte) error {
		f, err := m.add(text, headerFields)
		if err == nil {
			m.content[f], err = s.field(f)
		}
		return err
	})
	if err != nil {
		return h, err
	}
	if h.Key, err = m.oneOf(key, keyBase64); err != nil {
		return h, err
	}
	for _, f := range [...]field{name, nameBase64} { // the last one wins, since the CLI also prints an approximation
		if h.Key == nil || len(m.content[f]) > 0 {
			h.Key = m.content[f]
		}
	}
	if h.Key == nil {
		return h, errors.New("a header has no key")
	}
	h.Value, err = m.oneOf(value, valueBase64)
	return h, err
}
