package programs

import (
	"slices"
	"strings"
)

// listFlags are the settings of a node that may be repeated.
var listFlags = []string{"--allow-destinations", "--certificate-names", "--egress-proxy-bypass", "--portal-frame-ancestors"}

// LastFlags joins the parts of a command line, and keeps only the last of each flag that takes one value. A test can
// thus replace the defaults of a helper, although sealane refuses a repeated flag. Arguments must precede the flags.
func LastFlags(parts ...[]string) []string {
	var flags [][]string // each with its value
	for _, word := range slices.Concat(parts...) {
		if len(flags) > 0 && !strings.HasPrefix(word, "--") {
			flags[len(flags)-1] = append(flags[len(flags)-1], word)
			continue
		}
		if !slices.Contains(listFlags, flagName(word)) {
			flags = slices.DeleteFunc(flags, func(flag []string) bool { return flagName(flag[0]) == flagName(word) })
		}
		flags = append(flags, []string{word})
	}
	return slices.Concat(flags...)
}

func flagName(word string) string {
	name, _, _ := strings.Cut(word, "=")
	return name
}
