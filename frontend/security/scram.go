package security

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/xdg-go/scram"

	"ringlog/internal/base/limits"
	"ringlog/meta"
)

const (
	scramSHA256, scramSHA512     int8 = 1, 2
	iterationsMin, iterationsMax      = 4096, 16384
	saltBytes                         = 24
	credentialBytesMax                = 1024
)

var scramMechanisms = map[int8]struct {
	name string
	hash scram.HashGeneratorFcn
}{scramSHA256: {"SCRAM-SHA-256", scram.SHA256}, scramSHA512: {"SCRAM-SHA-512", scram.SHA512}}

// ErrCredential is returned for a credential that cannot be stored.
var ErrCredential = errors.New("security: unacceptable credential")

// NewCredential derives the verifier of a salted password.
func NewCredential(user string, mechanism int8, iterations int32, salt, salted []byte) (meta.Credential, error) {
	m, known := scramMechanisms[mechanism]
	switch {
	case !known:
		return meta.Credential{}, ErrMechanism
	case user == "" || len(salt) == 0 || len(salted) == 0 || max(len(user), len(salt)) > credentialBytesMax:
		return meta.Credential{}, fmt.Errorf("%w: user, salt and password need 1 to %d bytes", ErrCredential, credentialBytesMax)
	case iterations < iterationsMin || iterations > iterationsMax:
		return meta.Credential{}, fmt.Errorf("%w: iterations must be between %d and %d", ErrCredential, iterationsMin, iterationsMax)
	}
	key := func(label string) []byte {
		mac := hmac.New(m.hash, salted)
		mac.Write([]byte(label))
		return mac.Sum(nil)
	}
	stored := m.hash()
	stored.Write(key("Client Key"))
	return meta.Credential{User: user, Mechanism: mechanism, Iterations: iterations,
		Salt: meta.Secret(salt), StoredKey: meta.Secret(stored.Sum(nil)), ServerKey: meta.Secret(key("Server Key"))}, nil
}

// CheckCredentialName returns an error if no credential can have this user and mechanism.
func CheckCredentialName(user string, mechanism int8) error {
	if user == "" {
		return fmt.Errorf("%w: the user name is empty", ErrCredential)
	}
	if _, known := scramMechanisms[mechanism]; !known {
		return ErrMechanism
	}
	return nil
}

// hashing keeps password checks from occupying every CPU.
var hashing = make(chan struct{}, max(runtime.NumCPU()/2, 1))

// SaltPassword returns SCRAM's SaltedPassword.
func SaltPassword(mechanism int8, iterations int32, salt []byte, password string) ([]byte, error) {
	m, known := scramMechanisms[mechanism]
	if !known {
		return nil, ErrMechanism
	}
	limits.PasswordHashing.Acquire(hashing)
	defer func() { <-hashing }()
	return pbkdf2.Key(m.hash, password, salt, int(iterations), m.hash().Size())
}

// HasSaltedPassword reports whether a password, salted as the stored credential is, is the one of that credential.
func HasSaltedPassword(stored meta.Credential, salted []byte) bool {
	derived, err := NewCredential(stored.User, stored.Mechanism, stored.Iterations, []byte(stored.Salt), salted)
	return err == nil && hmac.Equal([]byte(derived.StoredKey), []byte(stored.StoredKey))
}

// HasPassword reports whether a password is the one of a stored credential.
func HasPassword(stored meta.Credential, password string) bool {
	salted, err := SaltPassword(stored.Mechanism, stored.Iterations, []byte(stored.Salt), password)
	return err == nil && HasSaltedPassword(stored, salted)
}

// withPassword returns c with the keys of a password.
func withPassword(c meta.Credential, password string) (meta.Credential, error) {
	salted, err := SaltPassword(c.Mechanism, c.Iterations, []byte(c.Salt), password)
	if err != nil {
		return meta.Credential{}, err
	}
	return NewCredential(c.User, c.Mechanism, c.Iterations, []byte(c.Salt), salted)
}

// credential returns a user's verifier. An unknown user gets a decoy that matches no password,
// is the same on every broker and is shaped like a stored verifier.
func credential(access *meta.Access, user string, mechanism int8) meta.Credential {
	const javaAlphabet = "0123456789abcdefghijklmnopqrstuvwxyz" // of the salts that Kafka's tools make
	var model meta.Credential
	if at := slices.IndexFunc(access.Credentials, func(c meta.Credential) bool { return c.Mechanism == mechanism }); at >= 0 {
		model = access.Credentials[at]
	}
	salt, _ := hkdf.Key(sha256.New, []byte(access.DecoyKey), []byte{byte(mechanism)}, user, cmp.Or(len(model.Salt), saltBytes))
	if strings.Trim(string(model.Salt), javaAlphabet) == "" {
		for i, b := range salt {
			salt[i] = javaAlphabet[int(b)%len(javaAlphabet)]
		}
	}
	stored, _ := access.Credential(user, mechanism)
	return cmp.Or(stored, meta.Credential{User: user, Mechanism: mechanism, Iterations: cmp.Or(model.Iterations, iterationsMin), Salt: meta.Secret(salt)})
}

// checkPassword returns the user also with an error, for the audit log.
func (s *Session) checkPassword(user, password string) (step, error) {
	result, failure := step{user: user, done: true}, errPassword
	if want := s.listener.passwords[user]; want != "" && hmac.Equal([]byte(want), []byte(password)) {
		return result, nil
	}
	check := s.listener.authority.hashes.begin(password)
	for _, mechanism := range []int8{scramSHA256, scramSHA512} {
		want, untilRevoked := s.listener.authority.loginVerifier(storedCredential{user, mechanism})
		if !check.matches(want) {
			continue
		}
		if result.stored = (storedCredential{user, mechanism}); !s.listener.authority.isWithdrawn(result.stored) {
			result.verifier, result.untilRevoked = want.StoredKey, untilRevoked
			check.remember()
			return result, nil
		}
		failure = errWithdrawn
	}
	return result, failure
}

// scramConversation returns the server side of one exchange. find returns the verifier for a name.
func scramConversation(mechanism int8, find func(name string) meta.Credential) func(message string) (step, error) {
	server, _ := scramMechanisms[mechanism].hash.NewServer(func(user string) (scram.StoredCredentials, error) { // cannot fail
		c := find(user)
		return scram.StoredCredentials{
			KeyFactors: scram.KeyFactors{Salt: string(c.Salt), Iters: int(c.Iterations)}, StoredKey: []byte(c.StoredKey), ServerKey: []byte(c.ServerKey),
		}, nil
	})
	conversation := server.NewConversation()
	var clientFirst, serverFirst string
	return func(message string) (step, error) {
		if repeatsNonce(clientFirst, serverFirst, message) {
			return verifyRepeatedNonce(find(conversation.Username()), clientFirst, serverFirst, message)
		}
		response, err := conversation.Step(message)
		clientFirst, serverFirst = message, response
		if response == scram.ErrInvalidProof {
			err = errPassword
		} else if err != nil {
			err = errMalformed
		}
		return step{response: response, user: conversation.Username(), actAs: conversation.AuthzID(), done: conversation.Valid()}, err
	}
}

func (s *Session) scramWithPassword(mechanism int8) exchange {
	var used meta.Credential
	var untilRevoked context.Context
	next := scramConversation(mechanism, func(user string) meta.Credential {
		used, untilRevoked = s.listener.authority.loginVerifier(storedCredential{user, mechanism})
		return used
	})
	return func(_ context.Context, message string) (step, error) {
		result, err := next(message)
		result.verifier, result.untilRevoked = used.StoredKey, untilRevoked
		if result.stored = (storedCredential{result.user, mechanism}); err == nil && result.done && s.listener.authority.isWithdrawn(result.stored) {
			err = errWithdrawn
		}
		// The proof matches the verifier of the first message, and a client that is logged in can delay it for any time.
		if err == nil && result.done && untilRevoked.Err() == nil && credential(s.access(), result.user, mechanism).StoredKey != used.StoredKey {
			err = errPasswordReplaced
		}
		return result, err
	}
}
