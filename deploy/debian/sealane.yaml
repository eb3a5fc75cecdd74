# The keys are the flags of `sealane serve --help`. As it stands, this is one node that only this machine can call.
data-dir: /var/lib/sealane
# With the first secret it makes cluster.keys there. Keep a copy: backups do not hold it, and nodes that join need it.

# For a cluster, set these before the first start. The user sealane must be able to read the files.
#node-id: n1
#initial-cluster: n1=n1.example.com:7452,n2=n2.example.com:7452,n3=n3.example.com:7452
#advertise-peer-addr: n1.example.com:7452
#grpc-addr: ":7450"
#http-addr: ":7451"
#peer-addr: ":7452"
#tls-cert: /etc/sealane/node.pem
#tls-key: /etc/sealane/node.key
#tls-ca: /etc/sealane/ca.pem
#auth-config: /etc/sealane/auth.yaml
#cluster-key: /etc/sealane/cluster.keys

# Backups and the log archive, so that losing every node loses seconds. Give all nodes the same settings.
#backup-to: s3://acme-backups/sealane
#backup-continuous: true
