// Package driver holds real nodes against package model. It has only tests.
//
// A story is a list of steps. The driver makes each step through the public API, tells the model, waits until the
// cluster has settled, and then lets the model judge every request that has arrived and everything that the screens
// show. A story that fails is shrunk to a few steps and printed. Save that text as testdata/stories/NAME.yaml, where
// every run repeats it; -run '^TestStories/NAME' plays it alone. A story spells a step and its fields in lower case,
// as in "switch off" for SwitchOff. testdata/tour.yaml shows them all.
//
// There are two kinds of cluster. nodes_test.go simulates three nodes from init with default settings, on which weeks
// can pass. outbox_test.go runs three processes, and takes the events from an outbox in a real PostgreSQL.
//
// pages_test.go reads the console and the portal in a browser at the end of some stories.
//
// restore_test.go has what both need to restore a backup, or a point of the log archive. Only a story that restores from
// the archive gives its nodes one.
//
// Read play_test.go first. A new step needs:
//
//   - a struct with a method do in the model, such as SwitchOff in stopping.go
//   - a place in allSteps, and any precondition, in possible_test.go
//   - values in draw_test.go, a call in steps_test.go or events_test.go, and a use in testdata/tour.yaml
//
// A new call or field of the API that is not in the model needs a reason in coverage_test.go.
//
// For a new departure, put the faulty behaviour behind w.Departs("NAME"), and save a story that fails without it as
// testdata/departures/NAME.yaml. That file switches the departure on.
package driver
