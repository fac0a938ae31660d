package meta

// Decider says on which nodes a static broker setting takes effect. A node with both roles reads all of them.
type Decider uint8

// The deciders.
const (
	DecidedByBroker     Decider = iota // each broker, for itself
	DecidedByController                // the leader of the quorum
	DecidedByEachNode                  // brokers and controllers, each for itself
	// DecidedByEither is for what Kafka reads on its controllers and Ringlog applies on brokers. A broker without a value
	// of its own inherits that of the dedicated controllers.
	DecidedByEither
)

// DecidedBy returns where a broker setting takes effect.
func (k *ConfigKey) DecidedBy() Decider { return k.decider }
