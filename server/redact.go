package server

import (
	"slices"
	"strings"

	"ringlog/frontend/security"
)

const (
	hidden = "[hidden]"
	// separators end the name of a setting in a properties file, and so are typed elsewhere too.
	separators = "=: \t"
)

// RedactSetting returns "name=value" in a form that may be published. It hides passwords, keys, the credentials in a URL,
// and the value of any name that is not in Settings.
func RedactSetting(assignment string) string {
	end := strings.IndexAny(assignment, separators)
	if end < 0 {
		return assignment
	}
	return assignment[:end+1] + redactValue(assignment[:end], assignment[end+1:])
}

// isPublic reports whether a setting or a flag of `ringlog serve` is known to hold no secret outside a URL.
func isPublic(name string) bool {
	if setting, err := findSetting(name); err == nil {
		return !security.IsSecret(setting.Name)
	}
	return slices.Contains([]string{"config", "c", "json"}, name)
}

func redactValue(name, value string) string {
	switch {
	case name == "set", name == "s":
		return RedactSetting(value)
	case !isPublic(name):
		return hidden
	case canonicalName(name) == "peers": // ID@host:port
		return value
	}
	return redactURL(value)
}

// redactURL hides the user, password and query. It does not parse, because a password may have unescaped characters.
func redactURL(text string) string {
	scheme, rest := "", text
	if at := strings.Index(text, "://"); at >= 0 && at == strings.IndexAny(text, ":@?") {
		scheme, rest = text[:at+3], text[at+3:]
	}
	user, query := strings.LastIndexByte(rest, '@'), strings.IndexByte(rest, '?')
	if query >= 0 && query < user {
		return scheme + hidden
	}
	if query >= 0 {
		rest = rest[:query+1] + hidden
	}
	if user >= 0 {
		rest = hidden + rest[user:]
	}
	return scheme + rest
}

// redactArguments hides what is not known to be public, so it also covers the flags of a program that embeds the broker.
func redactArguments(arguments []string) (shown []string) {
	flag := "" // the previous argument, if this one may be its value
	for _, argument := range arguments {
		previous := flag
		flag = ""
		switch isFlag := len(argument) > 1 && argument[0] == '-'; {
		case previous != "" && (!isFlag || !isPublic(previous)):
			argument = redactValue(previous, argument)
		case strings.HasPrefix(argument, "--") && strings.Contains(argument, "="):
			argument = "--" + RedactSetting(argument[2:])
		case strings.HasPrefix(argument, "--"), isFlag && len(argument) == 2:
			flag = strings.TrimLeft(argument, "-")
		case isFlag: // a short flag with its value, or a long flag with one dash
			argument = argument[:2] + hidden
		case argument != "serve":
			argument = hidden
		}
		shown = append(shown, argument)
	}
	return shown
}
