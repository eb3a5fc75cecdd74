package stream

// NotificationTypes are the event types that the cluster publishes to a stream with notifications.
var NotificationTypes = []string{
	"destination.failing", "destination.disabled", "destination.recovered", "messages.failed",
	"destination.created", "destination.updated", "destination.deleted", "quota.exceeded",
	"cluster.findings", "cluster.member_joined",
}
