package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"

	"ringlog/extension"
)

// Codes that only HTTP has.
const (
	codeMethod    extension.Code = "method_not_allowed"
	codeMediaType extension.Code = "unsupported_media_type"
	codeHost      extension.Code = "unknown_host"
)

var statuses = map[extension.Code]int{
	extension.ErrInvalid:         http.StatusBadRequest,
	extension.ErrUnauthenticated: http.StatusUnauthorized,
	extension.ErrDenied:          http.StatusForbidden,
	extension.ErrNotFound:        http.StatusNotFound,
	codeMethod:                   http.StatusMethodNotAllowed,
	extension.ErrExists:          http.StatusConflict,
	extension.ErrConflict:        http.StatusConflict,
	extension.ErrTooLarge:        http.StatusRequestEntityTooLarge,
	codeMediaType:                http.StatusUnsupportedMediaType,
	extension.ErrOutOfRange:      http.StatusRequestedRangeNotSatisfiable,
	codeHost:                     http.StatusMisdirectedRequest,
	extension.ErrThrottled:       http.StatusTooManyRequests,
	extension.ErrStorage:         http.StatusInternalServerError,
	extension.ErrInternal:        http.StatusInternalServerError,
	extension.ErrUnavailable:     http.StatusServiceUnavailable,
}

// errDisconnected ends a response that can no longer be written.
var errDisconnected = errors.New("the client is gone")

func fail(code extension.Code, format string, arguments ...any) *extension.Error {
	return &extension.Error{Code: code, Message: fmt.Sprintf(format, arguments...), Record: -1}
}

func invalid(format string, arguments ...any) *extension.Error {
	return fail(extension.ErrInvalid, format, arguments...)
}

type errorDetail struct {
	Code    extension.Code `json:"code"`
	Message string         `json:"message"`
	Record  *int           `json:"record,omitempty"`
}

type errorBody struct {
	Error   errorDetail `json:"error"`
	Offsets []position  `json:"offsets,omitempty"`
	Jobs    []jobResult `json:"jobs,omitempty"`
}

func describeError(err error) (body errorBody, failure *extension.Error) {
	failure, ok := errors.AsType[*extension.Error](err)
	if !ok { // the request's context has ended
		failure = fail(extension.ErrUnavailable, "%v", err)
	}
	if body.Error.Code, body.Error.Message = failure.Code, failure.Message; failure.Record >= 0 {
		body.Error.Record = &failure.Record
	}
	return body, failure
}

// finish sends the response for an error. REQUIRES: no response has begun, unless err is errDisconnected.
func (x *exchange) finish(err error) {
	if err == nil || errors.Is(err, errDisconnected) {
		return
	}
	body, failure := describeError(err)
	body.Offsets, body.Jobs = positionsOf(x.stored), x.settled
	switch header := x.w.Header(); failure.Code {
	case extension.ErrUnauthenticated:
		header["Www-Authenticate"] = []string{`Basic realm="ringlog", charset="UTF-8"`, `Bearer realm="ringlog"`}
	case extension.ErrThrottled, extension.ErrUnavailable:
		header.Set("Retry-After", strconv.Itoa(max(int(math.Ceil(failure.RetryAfter.Seconds())), 1)))
	}
	_ = respond(x, cmp.Or(statuses[failure.Code], http.StatusInternalServerError), body) // nobody is left to tell
}

func respond[T any](x *exchange, status int, body T) error {
	x.w.Header().Set("Content-Type", jsonType+withCharset)
	x.w.WriteHeader(status)
	encoder := json.NewEncoder(x.w)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(body); err != nil {
		return fmt.Errorf("%w: %w", errDisconnected, err)
	}
	return nil
}
