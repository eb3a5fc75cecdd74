// Package operationapi is the ControlService. It validates and registers control operations and reports their progress;
// package controller carries them out. Start with service.go, then parameters.go for how a request's parameters are
// stored and shown.
package operationapi
