package console

import (
	"testing"

	sealanev1 "github.com/sealane/sealane/api/gen/sealane/v1"
)

func TestPauseAndRestoreACustomer(t *testing.T) {
	n := startNode(t, inMemory)
	n.ok(n.Access().CreateNamespace(t.Context(), &sealanev1.CreateNamespaceRequest{Name: "acme", Reason: "signed up"}))
	n.ok(n.In("acme").Destinations().ApplyDestination(t.Context(), n.webhook("theirs")))

	u := n.signIn("admin", "namespaces")
	u.click("acme")
	u.click("Pause")
	u.confirm("Pause", "unpaid")
	u.sees("paused the whole namespace", "by admin: unpaid")
	u.checkLayout("paused-customer")
	u.click("Resume the namespace")
	u.confirm("Resume the namespace", "paid")
	u.until(`user.control("Pause") && !user.sees("has paused")`)

	u.click("Delete")
	u.sees("It can be restored for 7 days")
	u.fill("Reason", "left")
	u.click("Delete")
	u.until(`user.refresh() && user.sees("Deleted, can be restored", "by admin: left")`)
	u.isNotOffered("Open its portal")
	u.checkLayout("deleted-customer")
	u.click("Restore the namespace")
	u.confirm("Restore the namespace", "the wrong customer")
	u.until(`user.control("Pause") && !user.sees("can be restored")`)

	u.click("Delete")
	u.click("Skip the grace period")
	u.fill("Reason", "a legal request")
	u.click("Delete for good")
	u.until(`user.refresh() && user.sees("“acme” was deleted for good") && user.control("default") && !user.control("acme")`)
}

func TestPauseTheCluster(t *testing.T) {
	n := startNode(t, inMemory)
	n.ok(n.Destinations().ApplyDestination(t.Context(), n.webhook("hook")))
	u := n.signIn("cluster", "cluster")
	u.click("Pause all sending")
	u.confirm("Pause all sending", "a bad release")
	u.sees("The cluster sends nothing", "a bad release")
	u.isNotOffered("Pause all sending")
	u.checkLayout("paused-cluster")

	waiting := n.submit("hook", "", "")
	n.await("SCHEDULED", waiting)
	u.click("Resume the cluster")
	u.confirm("Resume the cluster", "it is repaired")
	n.await("DELIVERED", waiting)
}
