package security

import (
	"log/slog"
	"maps"
	"testing"

	"ringlog/internal/auth/jaas"
)

func TestPlainUsersOfAListener(t *testing.T) {
	type users = map[string]string
	for _, row := range []struct {
		mechanisms, setting string
		file, want          users
	}{
		{"plain", `user_b="y"`, users{"user_a": "x"}, users{"a": "x"}},
		{"SCRAM-SHA-256", "", users{"user_a": "x"}, nil}, // the admin port would accept them
		{"PLAIN", `user_b="y"`, users{"username": "a", "password": "x"}, users{"b": "y"}},
		{"PLAIN", `user_b="y"`, users{"user_a": "${{x}}"}, users{"b": "y"}},
		{"PLAIN", `user_a="x${env:A}" user_b="y${B}" user_c="z${%}"`, nil, users{"c": "z${%}"}},
	} {
		settings := Settings{saslMechanisms: row.mechanisms, jaasConfig: "M required " + row.setting + ";"}
		file := jaas.File{"KafkaServer": {{Module: jaas.PlainModule, Options: row.file}}}
		l, err := settings.WithLoginFile(file, "ADMIN").NewListener(new(Authority), slog.New(slog.DiscardHandler), "SASL_PLAINTEXT", "ADMIN")
		if err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(l.passwords, row.want) {
			t.Errorf("%+v: got %q", row, l.passwords)
		}
	}
}

func TestPlaceholderCreatesNoFirstUser(t *testing.T) {
	for _, value := range []string{"admin:${file:/missing:admin}", "admin:x${env:PW}", "admin:${PW}", "${env:USER_AND_PW}"} {
		if command, err := (Settings{bootstrapUser: value}).BootstrapUser(); err != nil || len(command.Credentials) > 0 {
			t.Errorf("%s: got %d credentials, %v", value, len(command.Credentials), err)
		}
	}
}
