// Package errortext reads what receivers and consumers have answered, and says why a generation has failed: in one
// line (Of), and without what differs from request to request (Cause and Group). Start with text.go.
//
// Operations select dead letters by these texts, so they are part of what apply computes. The package uses no part of
// Unicode's tables that can change between releases of Go.
package errortext
