// Package destinationapi is the DestinationService, and the rotation of signing secrets. It validates definitions and
// encrypts their secrets; package destinations records and installs them. Start with service.go. layers.go resolves a
// definition, given.go stores what its user wrote, and request.go derives that from a call.
package destinationapi
