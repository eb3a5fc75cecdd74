package logcodec

// The two decoders, for tests that compare them.
var (
	DecodeGeneral  = decodeGeneral
	DecodeFrequent = decodeFrequent
)
