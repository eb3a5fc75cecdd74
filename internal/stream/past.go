package stream

import "encoding/json"

// Past returns the filter in the form in which a subscription's history keeps it. The choice of versions is left out,
// because an entry that waits gets the present one.
func (f Filter) Past() string {
	f.Versions = Versions{Lines: f.Versions.Lines}
	encoded, _ := json.Marshal(f) // a filter always encodes
	return string(encoded)
}

// AsPast returns the filter that Past has encoded, with the choice of versions that f has.
func (f *Filter) AsPast(encoded string) *Filter {
	past := &Filter{earlier: f.earlier, ofEndpoint: f.ofEndpoint}
	_ = json.Unmarshal([]byte(encoded), past) // the check of a state reports one that does not decode
	past.Versions.OptIn = f.Versions.OptIn
	past.Versions.All = f.Versions.All
	return past
}
