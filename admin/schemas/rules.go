package schemas

import (
	"fmt"
	"slices"
)

// ruleSet has the rules that Confluent's serializers run on each record.
type ruleSet struct {
	Domain   []rule `json:"domainRules"`
	Encoding []rule `json:"encodingRules"`
}

type rule struct {
	Name, Kind, Type, Mode string
	Disabled               bool
}

// checkWritable fails if a serializer would transform a record before it writes it. Skipping such a rule would, for
// example, store an encrypted field as plain text.
func (s ruleSet) checkWritable() error {
	for _, r := range slices.Concat(s.Domain, s.Encoding) {
		if !r.Disabled && r.Kind != "CONDITION" && r.Mode != "READ" {
			return fmt.Errorf("its rule %.60q of type %.40q transforms records, which needs the registry's own serializer", r.Name, r.Type)
		}
	}
	return nil
}
