package logcodec

// Version numbers the set of commands that this build can read. Nodes record it when they register, and backups carry
// it. What may be proposed is decided by the apply version, not by this number.
//
//	1  one node
//	2  nodes, placement, cluster operations
//	3  control operations on lanes and messages, in pages; cancellation; exports of dead letters;
//	   destinations with encrypted secrets, secret headers, their actor, and the in-flight bound of a probe;
//	   retention that continues where it stopped
//	4  reads apply version 8
//	5  reads apply version 9
//	6  reads apply version 10
//	7  reads apply version 11
//	8  reads apply version 12
//	9  reads apply version 13
//	10 reads apply version 14
//	11 reads apply version 15
const Version = 11
