package main

func init() {
	// At version 13 the same traffic also expires unread entries, wakes retries after an outage and tallies attempts.
	scenarios["13"] = scenarios["10"]
}
