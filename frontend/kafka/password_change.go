package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/frontend/security"
	"ringlog/frontend/topicadmin"
	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// passwordTag returns the content of adminwire.PasswordTag.
func passwordTag(tags *kmsg.Tags) (body []byte, found bool) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == adminwire.PasswordTag {
			body, found = value, true
		}
	})
	return body, found
}

// describeSalts responds to adminwire.PasswordTag in a request that names one user.
func describeSalts(access *meta.Access, request *kmsg.DescribeUserSCRAMCredentialsRequest, response *kmsg.Tags) {
	if _, asked := passwordTag(&request.UnknownTags); !asked || len(request.Users) != 1 {
		return
	}
	var salts []adminwire.StoredSalt
	for _, mechanism := range []int8{1, 2} {
		if stored, exists := access.Credential(request.Users[0].Name, mechanism); exists {
			salts = append(salts, adminwire.StoredSalt{Mechanism: mechanism, Iterations: stored.Iterations, Salt: []byte(stored.Salt)})
		}
	}
	encoded, _ := json.Marshal(salts) // cannot fail
	response.Set(adminwire.PasswordTag, encoded)
}

// changePassword serves a request with adminwire.PasswordTag. credentials are those of its entries that are valid.
func (c *call) changePassword(ctx context.Context, body []byte, credentials []meta.Credential, response *kmsg.Tags) error {
	if len(credentials) == 0 {
		return nil
	}
	var stated adminwire.PasswordChange
	isOtherChange := func(other meta.Credential) bool { return other.Iterations == 0 || other.User != credentials[0].User }
	if json.Unmarshal(body, &stated) != nil || slices.ContainsFunc(credentials, isOtherChange) {
		return fmt.Errorf("%w: a password change must be well-formed, and set the credentials of one user", meta.ErrInvalidRequest)
	}
	result, err := c.mutations(0).SetPassword(ctx, topicadmin.PasswordChange{
		Credentials: credentials, PlannedRotation: stated.PlannedRotation,
		IsCurrent: func(stored meta.Credential) bool {
			return security.HasSaltedPassword(stored, stated.Salted[stored.Mechanism])
		},
	})
	missed := errors.Is(err, topicadmin.ErrMissedCredential)
	if err != nil && !missed {
		return err
	}
	image := c.session.protocol.broker.Image()
	encoded, _ := json.Marshal(adminwire.PasswordChangeResult{ // cannot fail
		EndedLogins: result.EndedLogins, RevokedTokens: result.RevokedTokens, MissedCredential: missed,
		OlderNodes: image.Clustered() && !image.Finalized(meta.FeatureEndedLogins),
	})
	response.Set(adminwire.PasswordTag, encoded)
	return nil
}
