// Package deliverytest has what tests of adapters need: scripted receivers that record every request that reaches them
// over a real connection, and the conformance suite that every adapter must pass. Only tests import it. The receivers
// know nothing of outcomes or rules.
//
// The suite checks that one Send is at most one physical request, that nothing is sent without the consent of the send
// gate, that an outcome's side effect, disposition and evidence agree with each other, and that a missing response is
// UNKNOWN.
//
// Start with Receiver for HTTP/1 and raw bytes, FrameReceiver for HTTP/2, and Run for the suite.
package deliverytest
