package clientauth

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// useDelegationToken takes the user and password for a token's id and HMAC. They are not sent over HTTP, which has no token login.
func (c *Config) useDelegationToken(mechanism string) error {
	auth := scram.Auth{User: c.user, Pass: c.password, IsToken: true}
	switch c.user, c.password = "", ""; mechanism {
	case "", "SCRAM-SHA-256":
		c.SASL = auth.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		c.SASL = auth.AsSha512Mechanism()
	default:
		return fmt.Errorf("a delegation token needs %s SCRAM-SHA-256 or SCRAM-SHA-512, not %q", mechanismKey, mechanism)
	}
	return nil
}
