# Required: the image that you built from deploy/Dockerfile and pushed, with its tag.
image: ""
imagePullSecrets: []

# The Secret with node.pem, node.key, ca.pem, auth.yaml and cluster.keys. Empty: the release's name.
# It is mounted at /etc/sealane, so further files, such as a client CA, go in it too.
credentialsSecret: ""
# Mount a token and the CA of Kubernetes at /etc/sealane-kubernetes. With them, an issuer in auth.yaml can fetch the keys
# that verify the tokens of service accounts: see docs/operating/sign-in.md.
serviceAccountTokens: false
# Certificates in Secrets of their own, as cert-manager writes them: see docs/reference/security.md.
tls:
  # The nodes' tls.crt, tls.key and ca.crt, in place of node.pem, node.key and ca.pem.
  secret: ""
  # With an issuer, such as {kind: ClusterIssuer, name: internal}, the chart asks cert-manager for that Secret.
  issuerRef: {}
  # Further names for that certificate.
  dnsNames: []
  # tls.crt and tls.key for the client ports alone. It needs an image of release 0.10 or newer.
  apiSecret: ""

replicas: 3
# The first pods found the cluster together, with this many shards. Change neither value afterwards. For more shards, run
# `sealane cluster add-shards`.
founders: 3
shards: 16
# The replicas of each shard: 3, or 5 to survive the loss of any two pods. 5 needs an image of release 0.11 or newer. To
# go back to 3, run `sealane cluster set-replicas` too.
replicationFactor: 3
# Set it once the cluster exists, never at the first install. A pod with an empty volume then joins the cluster.
join: false

# Further flags of `sealane serve`, such as {allow-destinations: [default=10.96.0.0/12]}.
settings: {}
# Variables and their sources, as in a container, such as the secrets of destinations.
env: []
envFrom: []

# To change these later, see "Enlarging the volumes" in docs/operating/deploy.md.
storage:
  size: 20Gi
  className: ""

# The node sizes its caches by the memory limit.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

monitor:
  # Serve metrics and health on port 7453, without TLS or a key. It needs an image of release 0.10 or newer.
  enabled: false
  # Create a ServiceMonitor for that port, with the labels by which your Prometheus selects it.
  serviceMonitor: false
  labels: {}

networkPolicy:
  # Let only this release's pods reach the peer port.
  enabled: false
  # Who may reach the client ports and port 7453, each as the `from` of an ingress rule. Empty: everyone.
  clients: []
  monitors: []

# No two pods share a value of this node label. Empty lets them, for a trial on one machine.
# Do not name the zone here: `zones` spreads the pods over zones, and allows several in each.
spreadBy: kubernetes.io/hostname
# Spread the pods over topology.kubernetes.io/zone, and tell each its zone: see docs/operating/cluster.md.
zones:
  enabled: true
  # true leaves a pod pending rather than place it unevenly, or on a node without the label.
  required: false
nodeSelector: {}
tolerations: []
serviceAccountName: default
# The pods' user and group. `auto` leaves both to the platform, as OpenShift requires.
runAsUser: 65532
podLabels: {}
podAnnotations: {}
# How long a terminating pod goes on serving before it gets SIGTERM, so that Services and load balancers can drop it first.
# Before Kubernetes 1.30 it needs an image of release 0.13 or newer.
stopDelaySeconds: 10
# The time from SIGTERM to SIGKILL. Keep it 10 s above drain-timeout (50 s). The chart adds stopDelaySeconds to it.
terminationGracePeriodSeconds: 60

# After each change a job replaces the pods, and stops one only while all others are available. It needs a Role.
roll:
  # false leaves updates to Kubernetes, which stops a pod although another is down.
  enabled: true
  # The job's image, if `image` is a release from before apply version 9. Empty: `image`.
  image: ""

# Scheduled backups, which one pod takes: see docs/operating/backup.md.
backup:
  # s3://bucket/prefix, or a path under /backups. Empty: no backups.
  to: ""
  # Such as 24h. Empty: daily, and up to weekly for a large state.
  every: ""
  keep: 7
  # The log is archived every 5 s, so that a restore loses seconds. The archive keeps payloads as long as the backups.
  # false turns it off. Unset: see docs/operating/backup.md.
  # continuous: false
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Leave it empty for the role of serviceAccountName.
  secret: ""
  # Use the role of the EC2 instance instead.
  instanceRole: false
  region: ""
  # For a server other than AWS, such as https://s3.example.com, and a Secret with its private CA in ca.pem.
  endpoint: ""
  caSecret: ""
  # A ReadWriteMany volume claim that is mounted at /backups.
  claim: ""

# The data directory's name on each volume. Change it only to recover: see docs/operating/deploy.md.
dataDir: data
recover:
  # While this names a pod, all nodes are stopped and a job restores into that pod's dataDir.
  pod: ""
  # The job restores from this directory of the same volume,
  fromDataDir: data
  allowLostShards: false
  acceptLoss: false # of damaged files, or of a log from an entry that cannot be applied
  # or from a backup at a path in another volume claim,
  backupClaim: ""
  backupPath: ""
  # or from s3://bucket/prefix, with the server and credentials under `backup`.
  backupURL: ""
  # From the location of the scheduled backups, the job restores the newest point, unless one of these names another.
  until: ""
  beforeOperation: ""
  # The ID of the cluster, if the location holds several.
  cluster: ""
