package main

func init() {
	// Every scenario raises its shard to the release's newest version. At version 11 the stream traffic also cancels by
	// filter and gives groups a rate, and a freed payload is moved instead of copied.
	scenarios["11"] = scenarios["10"]
}
