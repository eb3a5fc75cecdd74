// Package realnode runs Sealane nodes, and the programs around them, as real processes. It is for tests whose subject
// is real sockets, signals, files or the binary itself. Other tests of whole nodes run on fake time.
//
//	node := realnode.Start(t, "--shards=4")
//	client := node.Dial(client.Options{})
//	node.Kill()
//	node.Start()
//	out := node.CLI("cluster", "status")
//
//	cluster := realnode.StartCluster(t, 3)
//	site := realnode.InitCluster(t, 3)
//
// New and NewCluster start nothing, so that a test can change a node's fields first. Every process is killed when its
// test ends, and the end of its output is logged if the test has failed.
//
// Start reading at Node.
package realnode
