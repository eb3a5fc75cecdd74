// Package admin holds the services for operators: destinations, control operations and the cluster.
package admin
