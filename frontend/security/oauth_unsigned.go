package security

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
)

// AcceptsUnsigned reports whether anyone can claim any name, as with Kafka's development validator.
func (l *Listener) AcceptsUnsigned() bool { return l != nil && l.tokens != nil && l.tokens.unsigned }

func (v *tokenVerifier) readUnsigned(token string) (step, error) {
	_, payload, _ := strings.Cut(strings.TrimSuffix(token, "."), ".")
	text, err := base64.RawURLEncoding.DecodeString(payload)
	var claims jwt.Claims
	if err != nil || json.Unmarshal(text, &claims) != nil || claims.Subject == "" || claims.Expiry == nil {
		return step{}, errors.New("the token is not an unsigned JWT with a subject and an expiry")
	}
	return step{user: claims.Subject, done: true, expires: claims.Expiry.Time().Add(v.skew)}, claims.ValidateWithLeeway(v.expected.WithTime(time.Now()), v.skew)
}
