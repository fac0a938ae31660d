package rpc

import "time"

// Stopping asks whether a node is about to stop.
var Stopping = define("cluster.stopping", 6, time.Second, anyNode|readOnly)
