package main

import (
	"cmp"
	"encoding/json"
	"os"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

// secure applies CLIENT_SETTINGS to the network configuration.
func secure(config *sarama.Config) {
	if err := json.Unmarshal([]byte(cmp.Or(os.Getenv("CLIENT_SETTINGS"), "{}")), &config.Net); err != nil {
		panic(err)
	}
	hash := scram.SHA256
	if config.Net.SASL.Mechanism == sarama.SASLTypeSCRAMSHA512 {
		hash = scram.SHA512
	}
	config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{hash: hash} }
}

type scramClient struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (c *scramClient) Begin(user, password, actAs string) error {
	client, err := c.hash.NewClient(user, password, actAs)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}
