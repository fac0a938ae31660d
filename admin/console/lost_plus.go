package console

// In an address or a form body, a plus that is not escaped arrives as a blank. Where that could change the meaning of a
// parameter, the console rejects it. Its own forms remove stray blanks before they are sent (see data-trim in console.js).

import (
	"regexp"
	"strings"
	"time"

	"ringlog/internal/base/seek"
)

const plusRemedy = "An address turns + into a blank, so write it as %2B"

var (
	// lostSign is for a parameter in which +1 and 1 mean different things.
	lostSign = regexp.MustCompile(`^ +[0-9]`)
	// lostRepetition is for a regular expression, such as orders.+ or (a[0-9]+|b).
	lostRepetition = regexp.MustCompile(`([.\])]|\\[dwS]) ($|[|)])`)
)

// requireNoLostPlus rejects the parameters in which lost finds a blank that was probably a plus.
func (r *request) requireNoLostPlus(lost *regexp.Regexp, names ...string) error {
	for _, name := range names {
		if value := r.form.Get(name); lost.MatchString(value) {
			return invalid("%s has a blank in %.60q. %s, or else remove the blank", name, value, plusRemedy)
		}
	}
	return nil
}

// parsePosition is seek.Parse, with an error that explains a zone offset whose plus was lost.
func parsePosition(text string) (seek.Position, error) {
	position, err := seek.Parse(text, time.Now())
	if err == nil {
		return position, nil
	}
	if clock, zone, found := strings.CutLast(text, " "); found {
		if _, err := seek.Parse(clock+"+"+zone, time.Now()); err == nil {
			return position, invalid("the position %.60q has a blank before its zone offset. %s", text, plusRemedy)
		}
	}
	return position, invalid("the position %.200v", err)
}
