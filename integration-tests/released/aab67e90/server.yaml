name: m1
data-dir: /srv/xebec
listen: 0.0.0.0:7443
peer-listen: 0.0.0.0:7444
advertise-address: m1.example
cluster-init: true
server: https://m0.example:7443
token: the-token
token-file: /srv/token
cluster-cidr: 10.52.0.0/16
service-cidr: 10.53.0.0/16
network-encryption: wireguard
tls-san: [masters.example, 192.168.10.9]
node-heartbeat-interval: 1500ms
node-monitor-grace: 5s
unreachable-toleration: 90s
heartbeat-interval: 150ms
election-timeout: 750ms
audit-log-path: none
audit-log-maxsize: 50
audit-log-maxbackup: 3
audit-log-maxage: 7
snapshot-schedule: "0 */6 * * *"
snapshot-retention: 8
snapshot-max-age: 86400s
snapshot-dir: /srv/snapshots
snapshot-store: s3://backups/prod
s3-endpoint: https://minio.example:9000
s3-region: eu-west-1
s3-credentials-file: /srv/s3-credentials
s3-ca-file: /srv/s3-ca.pem
write-kubeconfig: /srv/kubeconfig
write-kubeconfig-mode: "0640"
s3-bucket-lookup: dns
service-account-issuer: ["https://issuer.example", "https://old.example"]
service-account-jwks-uri: https://issuer.example/keys
store-quota: 4Gi
api-address: 192.168.10.10
api-host: api.example:7443
console-listen: 0.0.0.0:6480
console-url: https://console.example:6480
console-cert-file: /srv/console.crt
console-key-file: /srv/console.key
oidc-issuer-url: https://id.example
oidc-client-id: xebec
oidc-ca-file: /srv/id-ca.pem
oidc-username-claim: email
oidc-username-prefix: "user:"
oidc-groups-claim: groups
oidc-groups-prefix: "group:"
oidc-required-claim: [hd=example.com]
oidc-signing-algs: [RS256, ES256]
authentication-config: /srv/authentication.yaml
login-scopes: [email, groups]
console-client-secret-file: /srv/client-secret
history-size: 2Gi
history-retention: 60d
