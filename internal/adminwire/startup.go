package adminwire

// ResetLoss is what `cluster metadata reset` gives up.
const ResetLoss = "all metadata: the list of topics, their settings, users, ACLs, quotas and mirrors, and with it group offsets and open transactions. " +
	"The logs stay on the disks, and are served again after ringlog cluster logs adopt; records that only tiered storage has can then only be exported"

// ResetStep gives up the metadata of the node in dir. peers is empty for a standalone broker.
func ResetStep(dir, peers string) Step {
	step := Run("cluster", "metadata", "reset", "--data-dir", dir)
	if peers != "" {
		step.Command = append(step.Command, "--peers", peers)
	}
	return step
}

// JoinStep makes the node in dir fetch its cluster's metadata.
func JoinStep(dir string) Step { return Run("cluster", "recover", "--join", "--data-dir", dir) }

// Holding says what a node has of its cluster's metadata.
type Holding string

// The holdings.
const (
	HoldsNothing    Holding = "empty"      // the node is new, emptied or reset
	HoldsUnreadable Holding = "unreadable" // its metadata.db is missing or corrupt
	HoldsMetadata   Holding = "intact"
	HoldsQuorum     Holding = "quorum" // it is in touch with a controller
)

// AwaitsTokenVoters starts the StartupWait.Reason of a wait that ends by itself, and needs no recovery.
const AwaitsTokenVoters = "waiting for the voters to confirm the delegation tokens of copied metadata"

// StartupWait is the report of a node whose startup waits for other nodes, or for an approval.
type StartupWait struct {
	NodeID int32 `json:"node_id"`
	// Directory and Peers are the arguments of a command for this node.
	Directory string  `json:"directory"`
	Peers     string  `json:"peers"`
	Holds     Holding `json:"holds"`
	// LastTerm and LastIndex name the last entry of intact metadata.
	LastTerm  uint64 `json:"last_term,omitempty"`
	LastIndex uint64 `json:"last_index,omitempty"`
	Reason    string `json:"reason"`
	// Others are the nodes that respond, except those of other clusters. Silent are the peer addresses that do not.
	Others map[int32]Holding `json:"others,omitempty"`
	Silent []string          `json:"silent,omitempty"`
	// Approval is the setting, as NAME=VALUE, that ends a wait for a review of the cluster's users and ACLs.
	Approval string `json:"approval,omitempty"`
	// Recent is set while DNS may still have the addresses from before a restart. Older releases omit it.
	Recent bool `json:"recent,omitempty"`
}
