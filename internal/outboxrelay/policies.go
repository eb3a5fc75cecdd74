package outboxrelay

import (
	"context"
	"fmt"
	"strings"
)

// PolicyWarning is the warning for a policy that may hide rows. The relay cannot tell whether it really hides any.
const PolicyWarning = "a row-level security policy of sealane_outbox has a condition for this role; " +
	"rows that it hides are neither published nor counted"

// access is what row-level security lets the current role do with one SQL command.
type access struct {
	Role, Command string
	SomeRows      bool // a permissive policy applies
	AllRows       bool // a permissive policy has no condition, and no restrictive policy has one
}

// checkPolicies fails if row-level security denies one of the SQL commands every row. PostgreSQL reports no error for
// that: the table just looks empty. conditional reports that the policies may hide some of the rows.
func (d *Database) checkPolicies(ctx context.Context, commands ...string) (conditional bool, err error) {
	// The policy's role 0 is PUBLIC. A policy without a USING clause has no say in which rows are visible.
	found, err := query[access](ctx, d, `
WITH policies AS (
  SELECT polcmd::text, polpermissive AS permissive, pg_get_expr(polqual, polrelid) = 'true' AS unconditional
  FROM pg_policy
  WHERE polrelid = to_regclass('sealane_outbox') AND polqual IS NOT NULL
    AND EXISTS (SELECT FROM unnest(polroles) role WHERE role = 0 OR pg_has_role(role, 'USAGE')))
SELECT quote_ident(current_user), command,
  count(*) FILTER (WHERE permissive) > 0,
  count(*) FILTER (WHERE permissive AND unconditional) > 0
    AND count(*) FILTER (WHERE NOT permissive AND NOT unconditional) = 0
FROM unnest($1::text[]) command
LEFT JOIN policies ON polcmd IN ('*', CASE command WHEN 'SELECT' THEN 'r' WHEN 'UPDATE' THEN 'w' ELSE 'd' END)
WHERE row_security_active('sealane_outbox')
GROUP BY command ORDER BY command`, commands)
	if err != nil {
		return false, err
	}
	var denied []string
	for _, a := range found {
		if !a.SomeRows {
			denied = append(denied, a.Command)
		}
		conditional = conditional || !a.AllRows
	}
	if len(denied) > 0 {
		return false, fmt.Errorf("sealane_outbox has row-level security, and the role %s has no policy for %s; "+
			"as the table's owner, run `CREATE POLICY sealane_relay ON sealane_outbox TO %[1]s USING (true)`",
			found[0].Role, strings.Join(denied, ", "))
	}
	return conditional, nil
}
