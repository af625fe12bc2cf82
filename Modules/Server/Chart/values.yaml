# Required: the image of `make image`, in a registry that the nodes can reach.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The number of machines, at least 3. Reduce it by one at a time.
replicas: 3

# Required: a destination such as s3://bucket/prefix, or an existing claim with the mode ReadWriteMany. A change applies
# only to the catalog and to new clusters. With both, these use the destination, and the claim keeps the earlier backups.
backup:
  destination: ""
  claim: ""
# A Secret whose entries become environment variables, such as the endpoint and the keys of the bucket.
environmentSecret: ""
# A Secret whose entries become files in /etc/borealis/secret, such as a token or a CA certificate. Unlike variables, they
# can be renewed without a restart.
mountedSecret: ""
# The key that encrypts the catalog and the clusters, such as kms:alias/rds. The default is a random key in a Secret.
# A change rotates the key, and needs the former one too.
key: ""

# The major version of PostgreSQL for clusters that name none, such as 17. The service keeps its default version when this
# is empty, also after a change of the image. A new service starts with the newest one.
defaultPostgreSQL: ""
# Clusters to create. The example shows the defaults.
clusters: {}
#  shop:
#    engine: aurora-postgresql   # or aurora-mysql
#    instances: 2
#    instanceClass: db.t4g.medium
#    database: shop
#    username: master
#    settings: {}                # Further parameters of CreateDBCluster, such as BackupRetentionPeriod: 7

# The networks of the security group `default`.
allowedNetworks: [10.0.0.0/8, 100.64.0.0/10, 172.16.0.0/12, 192.168.0.0/16]
# Further options of `borealis serve`, such as --storage-limit=100GiB.
options: []

# The volume of each pod. A change needs the steps in the manual.
storage:
  size: 100Gi
  className: ""
resources:
  requests: {cpu: "1", memory: 8Gi}
  limits: {memory: 8Gi}

zones:
  label: topology.kubernetes.io/zone
  # Whether one of the first three pods stays pending rather than share a zone while another zone has none.
  required: false
  # Whether one of them stays pending rather than share a node, or a required zone, even during a drain. `auto` turns this
  # on once an installation or an upgrade finds three usable ones. Argo CD and `helm template` see no nodes, so set `true`.
  keepApart: auto
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
serviceAccountAnnotations: {}
# A deleted pod waits for the other zones during all but 150 seconds of this time.
terminationGracePeriodSeconds: 600

# This needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}

# These two cannot be changed after the installation.
clusterDomain: cluster.local
# A network that exists only inside the pods, and hides any other use of it from them. Each cluster takes a /24.
endpointNetwork: 198.18.0.0/15
