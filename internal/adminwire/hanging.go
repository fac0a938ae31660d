package adminwire

// HangingMax bounds the hanging transactions that one broker lists.
const HangingMax = 1000

// Hanging is a transaction that is open in a partition and that no coordinator will end.
type Hanging struct {
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	ProducerID int64  `json:"producer_id"`
	Epoch      int16  `json:"producer_epoch"`
	// FirstOffset is -1 in __consumer_offsets, where a transaction has pending offsets of groups.
	FirstOffset int64 `json:"first_offset"`
}
