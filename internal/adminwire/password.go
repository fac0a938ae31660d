package adminwire

// StoredSalt is what any client learns about a credential when it begins a SCRAM login.
type StoredSalt struct {
	Mechanism  int8   `json:"mechanism"`
	Iterations int32  `json:"iterations"`
	Salt       []byte `json:"salt"`
}

// PasswordChange lets a broker tell whether a password differs from the stored one, without receiving the password.
type PasswordChange struct {
	// Salted has the new password under each StoredSalt of the user, by mechanism.
	Salted map[int8][]byte `json:"salted"`
	// PlannedRotation keeps the connections and delegation tokens of the old password.
	PlannedRotation bool `json:"planned_rotation"`
}

// PasswordChangeResult is the response to a PasswordChange that was committed.
type PasswordChangeResult struct {
	// EndedLogins says that the password differed, and that its connections are being closed.
	EndedLogins   bool `json:"ended_logins"`
	RevokedTokens int  `json:"revoked_tokens"`
	// OlderNodes says that the cluster may have nodes of a release that keeps those connections.
	OlderNodes bool `json:"older_nodes,omitempty"`
	// MissedCredential says that the user has a further credential, which the request did not replace.
	MissedCredential bool `json:"missed_credential,omitempty"`
}
