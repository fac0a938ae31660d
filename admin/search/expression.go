package search

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"ringlog/admin/schemas"
	"ringlog/internal/base/jsonbytes"
)

const expressionDepthMax = 32

var errAmbiguousKey = errors.New("the data is a long or has an unknown schema; choose the key format int, registry or hex")

var errInvalidObject = errors.New("the data starts like a JSON object but is not valid JSON")

var loadEnvironment = sync.OnceValues(func() (*cel.Env, error) {
	stringMethod := func(name string, change func(string) string) cel.EnvOption {
		return cel.Function(name, cel.MemberOverload("string_"+name, []*cel.Type{cel.StringType}, cel.StringType,
			cel.UnaryBinding(func(s ref.Val) ref.Val { return types.String(change(string(s.(types.String)))) })))
	}
	return cel.NewEnv(append(mixedArithmetic(),
		cel.Variable("key", cel.DynType), cel.Variable("value", cel.DynType),
		cel.Variable("headers", cel.MapType(cel.StringType, cel.DynType)), cel.Variable("timestamp", cel.TimestampType),
		cel.Variable("partition", cel.IntType), cel.Variable("offset", cel.IntType),
		stringMethod("lower", strings.ToLower), stringMethod("upper", strings.ToUpper),
		cel.CrossTypeNumericComparisons(true), cel.ParserRecursionLimit(expressionDepthMax),
		cel.ASTValidators(cel.ValidateDurationLiterals(), cel.ValidateTimestampLiterals()),
	)...)
})

// expression is a CEL program, and the activation that gives it the Matcher's current record.
type expression struct {
	matcher *Matcher
	program cel.Program
	frame   *interpreter.ExecutionFrame
	budget  budget
	trees   [ValuePart + 1]tree

	// The rest is set during match.
	contents  [ValuePart + 1]ref.Val
	headers   object
	undecoded error
	failure   *TypeError
}

func compileExpression(source string, m *Matcher) (_ *expression, err error) {
	defer func() { // CEL evaluates constants while planning, and recovers only in Eval
		if cause := recover(); cause != nil {
			err = fmt.Errorf("invalid expression: %v", cause)
		}
	}()
	env, err := loadEnvironment()
	if err != nil {
		return nil, err
	}
	checked, issues := env.Parse(source)
	if issues.Err() == nil {
		eraseLoopTypes(checked.NativeRep())
		checked, issues = env.Check(checked)
	}
	if issues.Err() != nil {
		return nil, explain(issues.Errors()[0])
	}
	if slices.Contains(arithmeticOperators, checked.NativeRep().Expr().AsCall().FunctionName()) {
		return nil, errors.New(`invalid expression: it only calculates; write a condition such as value.total * 2 > 50`)
	}
	if result := checked.OutputType(); result.Kind() != types.BoolKind && result.Kind() != types.DynKind {
		return nil, fmt.Errorf(`invalid expression: its result has type %s; write a condition such as value.state == "paid"`, result)
	}
	e := &expression{matcher: m}
	e.headers.source = headerSource{e}
	e.trees[KeyPart].budget, e.trees[ValuePart].budget = &e.budget, &e.budget
	decorator, err := rewrite(checked.NativeRep(), e)
	if err == nil {
		e.program, err = env.Program(checked, cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(decorator))
	}
	if err == nil {
		e.frame, err = interpreter.NewExecutionFrame(e)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid expression: %w", err)
	}
	return e, nil
}

// explain adds the remedy for common mistakes.
func explain(issue *cel.Error) error {
	message := strings.TrimSuffix(issue.Message, " (in container '')")
	switch lower := strings.ToLower(message); {
	case strings.Contains(lower, "undeclared reference to 'lower"), strings.Contains(lower, "undeclared reference to 'tolower"):
		message += "; use lower()"
	case strings.Contains(lower, "undeclared reference"):
		message += "; the variables are key, value, headers, timestamp, partition and offset, and text needs quotes"
	case strings.Contains(lower, "at: '="):
		message += "; compare with =="
	case strings.Contains(lower, "'and'"), strings.Contains(lower, "'or'"):
		message += "; combine conditions with && and ||"
	case strings.Contains(lower, "applied to '(timestamp"):
		message += `; write a time as timestamp("2026-01-31T08:00:00Z")`
	}
	if column := issue.Location.Column(); column >= 0 {
		return fmt.Errorf("invalid expression at line %d, column %d: %s", issue.Location.Line(), column+1, message)
	}
	return fmt.Errorf("invalid expression: %s", message)
}

// match takes a missing field or a null for no match, and returns a TypeError for any other error that CEL yields.
func (e *expression) match() (bool, error) {
	defer e.release()
	e.budget = budget{ctx: e.matcher.ctx}
	result, _, err := e.program.Eval(e.frame)
	switch result := result.(type) {
	case nil:
		return false, err
	case types.Bool:
		return bool(result), nil
	case types.Null:
		return false, e.undecoded
	case *types.Err:
		if e.noteFailure(result); e.undecoded == nil && e.failure != nil {
			return false, e.failure
		}
		return false, e.undecoded
	}
	return false, fmt.Errorf("the expression's result has type %s, not bool", result.Type().TypeName())
}

func (e *expression) release() {
	e.headers.built, e.undecoded, e.failure = nil, nil, nil
	for part := range e.trees {
		e.contents[part] = nil
		e.trees[part].release()
	}
}

// Parent implements interpreter.Activation.
func (e *expression) Parent() interpreter.Activation { return nil }

// ResolveName implements interpreter.Activation.
func (e *expression) ResolveName(name string) (any, bool) {
	switch r := &e.matcher.record; name {
	case "key":
		return e.content(KeyPart), true
	case "value":
		return e.content(ValuePart), true
	case "headers":
		return &e.headers, true
	case "timestamp":
		return types.Timestamp{Time: time.UnixMilli(r.Timestamp).UTC()}, true
	case "partition":
		return types.Int(r.Partition), true
	case "offset":
		return types.Int(r.Offset), true
	}
	return nil, false
}

func (e *expression) content(part Part) ref.Val {
	if e.contents[part] == nil {
		value, err := e.decode(part)
		if err != nil {
			value, e.undecoded = types.WrapErr(err), err
		}
		e.contents[part] = value
	}
	return e.contents[part]
}

func (e *expression) decode(part Part) (ref.Val, error) {
	c := e.matcher.content(part)
	switch text := bytes.TrimPrefix(c.Data, []byte("\uFEFF")); {
	case c.err != nil:
		return nil, c.err
	case c.Format == Hex:
		return types.Bytes(c.Data), nil
	case c.Format == Text:
		return e.budget.newString(c.Data), nil
	case c.IsJSON() && (c.Format != Auto || mayBeJSON(text, e.matcher.formats[part])):
		if err := e.trees[part].parse(text); err == nil {
			return e.trees[part].at(0), nil
		} else if errors.Is(err, errTooLarge) {
			return nil, part.wrap(err)
		} else if startsLikeObject(text) { // its fields would pass for missing
			e.failure = &TypeError{part.wrap(errInvalidObject)}
		}
	}
	stored := e.matcher.contents[part].stored
	if _, framed := schemas.ID(stored); framed && part == KeyPart && len(stored) == longBytes {
		return nil, part.wrap(errAmbiguousKey)
	}
	return e.plain(stored), nil
}

func startsLikeObject(text []byte) bool {
	at := jsonbytes.SkipSpace(text, 0)
	return jsonbytes.ByteAt(text, at) == '{' && jsonbytes.ByteAt(text, jsonbytes.SkipSpace(text, at+1)) == '"'
}

// plain returns null, a string or bytes.
func (e *expression) plain(data []byte) ref.Val {
	if data == nil {
		return types.NullValue
	}
	if e.budget.work(len(data)); utf8.Valid(data) {
		return e.budget.newString(data)
	}
	return types.Bytes(data)
}
