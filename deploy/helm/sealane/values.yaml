# Required: the image that you built from deploy/Dockerfile and pushed, with its tag.
image: ""
imagePullSecrets: []

# The Secret with node.pem, node.key, ca.pem, auth.yaml and cluster.keys. Empty: the release's name.
# It is mounted at /etc/sealane, so further files, such as a client CA, go in it too.
credentialsSecret: ""

replicas: 3
# The first pods found the cluster together, with this many shards. Neither number can change afterwards.
founders: 3
shards: 16
# Set it once the cluster exists, never at the first install. A pod with an empty volume then joins the cluster.
join: false

# Further flags of `sealane serve`, such as {allow-private-destinations: true}.
settings: {}
# Variables and their sources, as in a container, such as the secrets of destinations.
env: []
envFrom: []

storage:
  size: 20Gi
  className: ""

# The node sizes its caches by the memory limit.
resources:
  requests: {cpu: "1", memory: 2Gi}
  limits: {memory: 2Gi}

# No two pods share a value of this node label. Empty lets them, for a trial on one machine.
spreadBy: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
serviceAccountName: default
podLabels: {}
podAnnotations: {}
# Keep it well above drain-timeout.
terminationGracePeriodSeconds: 60


# The data directory's name on each volume. Change it only to recover: see docs/deploy.md.
dataDir: data
recover:
  # While this names a pod, all nodes are stopped and a job restores into that pod's dataDir.
  pod: ""
  # The job restores from this directory of the same volume,
  fromDataDir: data
  allowLostShards: false
  # or from a backup at a path in another volume claim.
  backupClaim: ""
  backupPath: ""
