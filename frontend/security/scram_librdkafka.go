package security

import (
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"strings"

	"ringlog/meta"
)

// librdkafka before 2.6.1 puts its own nonce in front of the combined nonce in its final message.
// Kafka accepts that and the SCRAM library does not, so the proof of exactly this form is checked here.

func repeatsNonce(clientFirst, serverFirst, clientFinal string) bool {
	_, own, _ := strings.Cut(clientFirst, ",r=")
	combined, _, _ := strings.Cut(strings.TrimPrefix(serverFirst, "r="), ",")
	return own != "" && strings.HasPrefix(clientFirst, "n,,") && strings.HasPrefix(clientFinal, "c=biws,r="+own+combined+",p=")
}

// verifyRepeatedNonce follows RFC 5802, section 3.
func verifyRepeatedNonce(c meta.Credential, clientFirst, serverFirst, clientFinal string) (step, error) {
	hash := scramMechanisms[c.Mechanism].hash
	withoutProof, encoded, _ := strings.Cut(clientFinal, ",p=")
	sign := func(key meta.Secret) []byte {
		mac := hmac.New(hash, []byte(key))
		mac.Write([]byte(strings.TrimPrefix(clientFirst, "n,,") + "," + serverFirst + "," + withoutProof))
		return mac.Sum(nil)
	}
	clientKey, err := base64.StdEncoding.DecodeString(encoded)
	subtle.XORBytes(clientKey, clientKey, sign(c.StoredKey))
	stored := hash()
	stored.Write(clientKey)
	if err != nil || !hmac.Equal(stored.Sum(nil), []byte(c.StoredKey)) {
		return step{user: c.User}, errPassword
	}
	return step{user: c.User, done: true, response: "v=" + base64.StdEncoding.EncodeToString(sign(c.ServerKey))}, nil
}
