package schemas

import "testing"

func TestSchemaWithTransformRuleIsNotEncoded(t *testing.T) {
	for rules, writable := range map[string]bool{
		`"domainRules": [{"name": "pii", "kind": "TRANSFORM", "type": "ENCRYPT", "mode": "WRITEREAD"}]`:           false,
		`"encodingRules": [{"name": "all", "kind": "TRANSFORM", "type": "ENCRYPT_PAYLOAD", "mode": "WRITEREAD"}]`: false,
		`"domainRules": [{"kind": "TRANSFORM", "type": "ENCRYPT", "mode": "WRITEREAD", "disabled": true}]`:        true,
		`"domainRules": [{"kind": "TRANSFORM", "mode": "READ"}, {"kind": "CONDITION", "mode": "WRITE"}]`:          true,
	} {
		registry := serve(t, func(string) string { return `{"id": 1, "schema": "\"string\"", "ruleSet": {` + rules + `}}` })
		for _, choice := range []Choice{{ID: "1"}, {Subject: "orders-value"}} {
			encoder, err := registry.Encoder(t.Context(), choice)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := encoder.Encode(t.Context(), []byte(`"secret"`), nil); (err == nil) != writable {
				t.Errorf("%s, %+v: %v", rules, choice, err)
			}
		}
	}
}
