# Each line runs in its own shell, with `k` as kubectl or as xebec. A line that kubectl fails ends in `# fails`.
# An intended difference ends in `# differs:` and the first cell of its row in docs/differences/kubectl.md.

# Files
k wait --for=create serviceaccount/default
k apply -f app.yaml --dry-run=client
k apply -f app.yaml --dry-run=server
k apply -f app.yaml
k apply -f app.yaml
k apply -f app.yaml -o name && k rollout status deployment/web >/dev/null
k apply -f app.yaml -l app=web
k diff -f app.yaml
sed s/web:1/web:2/ app.yaml | k diff -f - | grep '^[-+] .*image: ' # fails
k create -f texts.yaml
k create -f texts.yaml # fails
k create -f app.yaml --dry-run=client -o yaml
k create -f app.yaml --dry-run=client -o json
k replace -f texts.yaml
k replace -f texts.yaml --force # differs: `delete`
k apply -f missing.yaml # fails
echo | k apply -f - # fails
sed s/^data/date/ texts.yaml | k apply -f - # fails
printf '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"%s"}}\n' j1 j2 | k create -f -
echo '{"apiVersion":"v1","kind":"ConfigMapList","items":[{"metadata":{"name":"j3"}}]}' | k create -f -
k get configmap j1 -o yaml | k replace -f -
k get configmap j1 -o yaml | sed 's/name: j1/name: copy/' | k create -f -
k get configmap j1 -o yaml | sed 's/name: j1/name: copy2/' | k apply -f -
k create configmap piped --from-literal=a=b --dry-run=client -o yaml | k apply -f -
k create configmap piped --from-literal=a=c --dry-run=client -o yaml | k apply -f -
k create configmap piped --from-literal=a=d --dry-run=client -o yaml | k apply --server-side -f - # differs: `apply`
k apply -f crd.yaml
k wait --for condition=established --timeout=60s crd/crates.harbour.example
echo '{apiVersion: harbour.example/v1, kind: Crate, metadata: {name: c}, spec: [0644, 1.0, 1.5, 1_000, 0x1f, On, yEs, {}, []]}' | k create -f - -o yaml
k get crates
echo '{apiVersion: harbour.example/v1beta1, kind: Crate, metadata: {name: d}, size: 1}' | k apply -f -
echo '{apiVersion: harbour.example/v1beta1, kind: Crate, metadata: {name: e}}' | k apply -f - # fails
k patch crate c --type=merge -p 'spec: {on: 1}' -o jsonpath='{.spec}' # differs: YAML input

# Fields that exclude each other
sed 's/replicas: 0/&\n  strategy: {type: Recreate}/' app.yaml | k apply -f - --dry-run=server
sed 's/replicas: 0/&\n  strategy: {type: Recreate}/' app.yaml | k apply -f -
k get deployment web -o jsonpath='{.spec.strategy}'
k apply -f app.yaml && k get deployment web -o jsonpath='{.spec.strategy}'
sed 's/^      containers:/      volumes: [{name: data}]\n&/' app.yaml | k apply -f - && k rollout status deployment/web >/dev/null
sed 's/^      containers:/      volumes: [{name: data, secret: {secretName: s}}]\n&/' app.yaml | k apply -f -
k get deployment web -o jsonpath='{.spec.template.spec.volumes}'
sed '/^---/,$d; s/web/old/' app.yaml | k apply --server-side=false -f -
sed '/^---/,$d; s/web/old/' app.yaml | k apply --server-side=false -f -
k apply view-last-applied deployment/old # differs: generated objects
sed '/^---/,$d; s/web/old/; s/replicas: 0/&\n  strategy: {type: Recreate}/' app.yaml | k apply --server-side=false -f -
k delete deployment old -o name

# Generators
k create namespace other
k create namespace other --dry-run=client -o yaml | sed -f set-fields.sed
k create secret generic long --from-literal=note="$(seq -s, 100)"
k create secret generic s --from-literal=a=b --dry-run=client -o yaml
k create secret generic s --from-literal=a=b --dry-run=client -o json # differs: generated objects
k create secret docker-registry r --docker-server=registry.example --docker-username=u --docker-password=p --dry-run=client -o yaml # differs: generated objects
k create configmap c --from-file=crd.yaml --append-hash --dry-run=client -o yaml
k create configmap c -n other --dry-run=client -o yaml
k create serviceaccount robot
k create deployment d --image=a:1 --replicas=2 --port=80 --dry-run=client -o yaml | sed -f set-fields.sed
k create job j --image=a:1 --dry-run=client -o yaml -- sleep 1 | sed -f set-fields.sed
k create cronjob c --image=a:1 --schedule='*/5 * * * *' --dry-run=client -o yaml | sed -f set-fields.sed
k create cronjob c --image=a:1 --schedule='0 0 29 2 *'
k create job j --from=cronjob/c --dry-run=client -o yaml | sed -f set-fields.sed
k create service clusterip s --tcp=80:8080 --dry-run=client -o yaml | sed -f set-fields.sed
k create service externalname s --external-name=a.example --dry-run=client -o yaml | sed -f set-fields.sed
k create ingress i --rule='a.example/*=web:80,tls=t' --class=c --dry-run=client -o yaml | sed -f set-fields.sed
k create role reader --verb=get,list --resource=pods,deployments.apps -o yaml
k create rolebinding reader --role=reader --serviceaccount=default:robot -o yaml
k create clusterrolebinding b --clusterrole=view --user=u --group=g --dry-run=client -o yaml
k create quota q --hard=pods=2,cpu=1 --dry-run=client -o yaml | sed -f set-fields.sed
k create poddisruptionbudget p --selector=app=web --min-available=1 --dry-run=client -o yaml | sed -f set-fields.sed
k create priorityclass p --value=1000000 --dry-run=client -o yaml
k create token robot | tr -cd '.\n'
k run r -n other --image=a:1 --env=A=b --port=80 --dry-run=client -o yaml -- x | sed -f set-fields.sed
k run r --image=a:1 --restart=Never --dry-run=client
k expose deployment web --name=e --port=80 --target-port=8080 --dry-run=client -o yaml | sed -f set-fields.sed
k autoscale deployment web --min=1 --max=3 --cpu=50% --dry-run=client -o yaml | sed -f set-fields.sed

# Tables and documents
k get pods
k get pods -o wide
k get pods --no-headers
k get pods -A --show-labels
k get pods -L tier
k get pods -o name
k get pods --show-kind
k get pod/one pod/two
k get pods,services
k get pods,services --no-headers
k get -f app.yaml
k get pods -l 'tier in (front,back)'
k get pods --field-selector metadata.name!=one
k get pods --sort-by='.spec.containers[0].ports[0].containerPort'
k get deployments.v1.apps web -o name
k get pod missing # fails
k get pod one missing -o name # fails
k get pod missing --ignore-not-found
k get nothing # fails
k get pods -n other
k get pods -n other -o yaml
k get pods -n other -o json
k get configmap texts -o yaml
k get configmap texts -o json
k get configmap texts -o kyaml # differs: output
k get configmap j1 j2 -o yaml
k get secret long -o yaml | grep ' note:' | awk '{print $2}' | base64 -d
k get deployment web --subresource=scale -o yaml
k get --raw /readyz
k get pods -o custom-columns='NAME:.metadata.name,IMAGES:.spec.containers[*].image,NODE:.spec.nodeName'
k get pods -o custom-columns='LABELS:.metadata.labels,ARGS:.spec.containers[*].args,PORTS:.spec.containers[0].ports'
k get pods -o custom-columns=:metadata.name
k get pods -o custom-columns=:metadata.name --no-headers
k get pods -n other -o custom-columns=NAME:.metadata.name
k get pods -o go-template='{{range .items}}{{.metadata.name}} {{.metadata.labels}}{{"\n"}}{{end}}'
k get secret long --template='{{.data.note | base64decode}}'
k get pods --nonsense # differs: usage errors

# JSONPath
k get pods -o jsonpath='{.items[].metadata.name}'
k get pods -o jsonpath='{.items[*].spec.containers[].image}'
k get pods -o jsonpath='{.items[-1:].metadata.name}'
k get pods -o jsonpath='{.items[2:]}{.items[1,0].metadata.name}'
k get pods -o jsonpath='{.items..metadata.name}'
k get pods -o jsonpath='{..image}'
k get pods -o jsonpath='{.items[*].spec.containers.*.name}'
k get pods -o jsonpath="{.items[*]['metadata.name', 'status.phase']}"
k get pods -o jsonpath="{.items[0].metadata.labels['app\.kubernetes\.io/name']}"
k get pods -o jsonpath='{range.items[*]}{.metadata.name},{end}'
k get pods -o jsonpath='{ range .items[*] }{ @.metadata.name }{"\t\x41\u00e4\n"}{ end }'
k get pods -o jsonpath='{range .items[*]}{.metadata.name}{"\n"}'
k get pods -o jsonpath='{range .items[*]}{"\n"}{range .spec.containers[*]}{.image}{", "}{end}{end}'
k get pods -o jsonpath='{.items[?(@.metadata.labels.tier=="front")].metadata .name}'
k get pods -o jsonpath='{.items[?(@.metadata.labels)].metadata.labels}'
k get pods -o jsonpath='{..ports[?(@.containerPort>80)]}'
k get pods -o jsonpath='{.items[0].status.podIPs[0].ip}'
k get pods -o jsonpath=.items
k get pods -o jsonpath --template='{.kind}'
k get pods -o jsonpath-as-json='{.items[*].metadata.name}'
k get configmap texts -o jsonpath='{.data}'
k get pods -n other -o jsonpath='{.items[*].metadata.name}' --allow-missing-template-keys=false
k get pods -n other -o jsonpath='{range .items[*]}{.metadata.name}{"\n"}{end}'
k get pods -n other -o jsonpath='{.items[0].metadata.name}' # fails
k get pods -n other -o jsonpath='{.items[-1:].metadata.name}' # fails
k get pods -o jsonpath='{.items[*].spec.containers[1].name}' # fails
k get pod one -o jsonpath='{.metadata[0]}' # fails
k get pod one -o jsonpath='{.missing}' --allow-missing-template-keys=false # fails
k get pods -o jsonpath='{.items[0:5].metadata.name}' # differs: JSONPath

# Changes
k label pod two a=b
k label pod two a=b
k label pod two a=c # fails
k label pods --all a=c --overwrite
k label pod two --list # differs: `label`
k label pod two a-
k label pod two a- # differs: `label`
k annotate pod two a=b
k get pod two -o jsonpath='{.metadata.annotations.a}'
k annotate pod two a-
k label --local -f crd.yaml a=b -o yaml
k patch configmap j1 -p '{"data":{"a":"b"}}'
k patch configmap j1 -p '{"data":{"a":"b"}}'
k patch configmap j1 --type=json -p '[{"op":"remove","path":"/data/a"}]' -o yaml
k patch configmap j1 --type=json -p '[{"op":"remove","path":"/data/a"}]' # fails
k patch cronjob c -p '{"spec":{"timeZone":"asia/tokyo"}}' # fails
KUBE_EDITOR='sed -i s/Grüße/Hello/' k edit configmap texts
k scale deployment web --replicas=0
k scale deployment web --current-replicas=5 --replicas=1 # fails
k rollout status deployment/web | tail -n 1
k rollout history deployment/web | tr -s ' '
k rollout undo deployment/web
k rollout restart deployment/web
k rollout pause deployment/web
k rollout pause deployment/web # fails
k set image deployment/web main=web:2
k set image deployment/web main=web:2
k set image deployment/web other=web:2 # fails
k set env deployment/web A=b
k set env deployment/web --list
k set resources deployment/web --limits=memory=64Mi
k set serviceaccount deployment/web robot
k rollout resume deployment/web
echo '{apiVersion: v1, kind: Node, metadata: {name: n1}}' | k create -f -
k cordon n1
k cordon n1
k drain n1 --ignore-daemonsets
k uncordon n1
k taint node n1 a=b:NoSchedule
k taint node n1 a-

# Waiting
k wait --for=condition=Available deployment/web
k wait --for=jsonpath='{.status.phase}'=Pending pods --all
k wait --for=jsonpath='{.status.conditions[?(@.type=="Available")].status}'=True deployment/web -o name
k wait --for=jsonpath='{.spec.clusterIP}' service/web --timeout=0
k wait --for=jsonpath=status.phase=Pending pod/one --timeout=-1s
k wait --for=condition=Ready pod/one --timeout=1s # fails
k wait --for=condition=Ready pod/missing # fails
k wait --for=condition=Ready pods -l a=missing # fails
k wait --for=delete pod/missing
k wait --for=delete pods -l a=missing
k wait --for=create pod/missing --timeout=1s # fails
(sleep 1; k label configmap j2 late=yes >/dev/null) & k wait --for=create configmap -l late=yes

# Information
k auth can-i list pods --as=system:serviceaccount:default:robot
k auth can-i delete pods --as=system:serviceaccount:default:robot # fails
k auth can-i delete pods -q
k auth whoami -o jsonpath='{.status.userInfo.groups}'
k api-resources --api-group=apps
k api-resources --api-group=batch --verbs=list --namespaced -o name
k api-versions | grep -v metrics
k version -o json | grep -c gitVersion
k config current-context
k config get-contexts
k config view --minify | grep -v server:
k config set-context --current --namespace=default
k config view --minify -o jsonpath='{..namespace}'
k describe ingress web | grep -oE 'shop-tls terminates.*|web:80|api:http.*'
k describe pod one # differs: `describe`
k logs missing # fails
k exec one -- true # fails

# Deletion
k delete configmap j1 j2 # differs: `delete`
k delete configmap j1 # fails
k delete configmap j1 --ignore-not-found
k delete configmap j3 -o name
k delete pods -l a=missing
k delete pods --all --dry-run=client -o name
k delete pod two --force --grace-period=0 -o name
k delete -f app.yaml --ignore-not-found -o name | sort
k delete namespace other --wait=false -o name
