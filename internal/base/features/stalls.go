package features

// StallsTag, in ListPartitionReassignments, carries a stalls.Query and returns that broker's stalls.Report, both as JSON.
const StallsTag = 0x5390
