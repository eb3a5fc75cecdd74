// Package wording has phrases that warnings, errors and findings share.
package wording

import (
	"fmt"
	"strings"
)

// List joins the first items with commas, and counts those beyond limit: "a, b and 3 more".
func List(items []string, limit int) string {
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], ", "), len(items)-limit)
}
