package main

func init() {
	// At version 12 the same traffic also counts history and usage, exports expired messages and omits throttled attempts.
	scenarios["12"] = scenarios["10"]
}
