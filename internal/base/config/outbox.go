package config

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/sealane/sealane/internal/catalog"
	"github.com/sealane/sealane/internal/outboxrelay"
	"github.com/sealane/sealane/internal/trust"
)

func (c Config) validateOutbox(v *configProblems) {
	namespace := c.OutboxNamespace
	if c.OutboxDatabase != "" {
		_, err := outboxrelay.Parse(c.OutboxDatabase)
		v.check(err == nil, "outbox-database", fmt.Sprint(err))
		offered, err := OfferedOutbox(&c)
		v.check(err == nil, "outbox-namespace", fmt.Sprint("is not set, and its copy cannot be read: ", err))
		namespace = offered.Namespace
	}
	v.check(namespace == "" || namespace == outboxrelay.AllNamespaces || catalog.ValidObjectName(namespace),
		"outbox-namespace", "must be * or have "+catalog.ObjectNameRule)
	v.check(c.OutboxRetention == 0 || c.OutboxRetention >= time.Second,
		"outbox-retention", "must be at least 1s, or 0s for the default")
}

// outboxDatabase returns the name of the database in outbox-database, or "" if there is none.
func outboxDatabase(c *Config) string {
	if c.OutboxDatabase == "" {
		return ""
	}
	parsed, err := outboxrelay.Parse(c.OutboxDatabase)
	if err != nil {
		return "" // Validate reports it
	}
	name := cmp.Or(parsed.ConnConfig.Database, parsed.ConnConfig.User) // as PostgreSQL does
	return strings.ToValidUTF8(name, "?")                              // sent to peers in a protobuf string
}

// OfferedOutbox returns what a node that this node invites copies: the operator's outbox-namespace with this node's
// database, or else this node's own copy, whether or not this node uses it.
func OfferedOutbox(c *Config) (trust.Outbox, error) {
	if c.OutboxNamespace != "" {
		return trust.Outbox{Namespace: c.OutboxNamespace, Database: outboxDatabase(c)}, nil
	}
	return trust.Dir(c.CredentialsDir).Outbox()
}

// RelayedOutbox returns the database and the namespace that this node relays. A copied namespace holds only for its own
// database: in another, it would give that application's rows to a namespace that nobody has chosen for them.
func RelayedOutbox(c *Config) trust.Outbox {
	database := outboxDatabase(c)
	offered, _ := OfferedOutbox(c) // Validate reports the error
	if offered.Namespace != "" && offered.Database == database {
		return offered
	}
	return trust.Outbox{Namespace: catalog.DefaultNamespace, Database: database}
}
