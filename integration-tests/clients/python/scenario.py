"""Exercises a cluster as applications on the Python client do: typed and dynamic requests, resumed watches, every patch type, and
streams to a pod. Exits at the first failure.

Reads the cluster from KUBECONFIG. The only argument is the namespace to work in.
"""

import sys
import time
from contextlib import contextmanager

from kubernetes import client, config, dynamic, utils, watch
from kubernetes.client.exceptions import ApiException
from kubernetes.dynamic.exceptions import ConflictError, NotFoundError, UnprocessibleEntityError
from kubernetes.stream import portforward, stream

NAMESPACE = sys.argv[1]
TIMEOUT_SECONDS = 60


def check(condition, *details):
    if not condition:
        raise AssertionError(f"check failed: {details}")


def wait_until(what, poll):
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        found = poll()
        if found:
            return found
        check(time.monotonic() < deadline, what)
        time.sleep(0.1)


@contextmanager
def expect_status(code):
    try:
        yield
    except ApiException as error:
        check(error.status == code, error)
    else:
        raise AssertionError(f"expected HTTP status {code}")


def config_map(name, value="v"):
    return client.V1ConfigMap(metadata=client.V1ObjectMeta(name=name, labels={"app": "typed"}), data={"k": value})


def check_typed_client(core):
    """The client POSTs without a content type or kind. PATCH is a strategic merge patch, or a JSON patch if the body is a list."""
    created = core.create_namespaced_config_map(NAMESPACE, config_map("typed"))
    check(created.metadata.uid and created.metadata.creation_timestamp, created)
    with expect_status(409):
        core.create_namespaced_config_map(NAMESPACE, config_map("typed"))
    patched = core.patch_namespaced_config_map("typed", NAMESPACE, {"data": {"more": "x"}})
    check(patched.data == {"k": "v", "more": "x"}, patched.data)
    patched = core.patch_namespaced_config_map("typed", NAMESPACE, [{"op": "remove", "path": "/data/more"}])
    check(patched.data == {"k": "v"}, patched.data)
    patched.data["k"] = "replaced"
    check(core.replace_namespaced_config_map("typed", NAMESPACE, patched).data["k"] == "replaced")
    with expect_status(409):
        core.replace_namespaced_config_map("typed", NAMESPACE, patched)
    with expect_status(422):
        core.create_namespaced_config_map(NAMESPACE, config_map("Not a name"))
    dry = core.create_namespaced_config_map(NAMESPACE, config_map("dry"), dry_run="All")
    check(dry.metadata.name == "dry")
    with expect_status(404):
        core.read_namespaced_config_map("dry", NAMESPACE)


def check_pagination(core):
    for number in range(5):
        core.create_namespaced_config_map(NAMESPACE, config_map(f"page-{number}"))
    names, token = [], None
    while True:
        page = core.list_namespaced_config_map(NAMESPACE, label_selector="app=typed", limit=2, _continue=token)
        names += [item.metadata.name for item in page.items]
        token = page.metadata._continue
        if not token:
            break
    check(names == [f"page-{number}" for number in range(5)] + ["typed"], names)
    core.delete_collection_namespaced_config_map(NAMESPACE, label_selector="app=typed")
    check(not core.list_namespaced_config_map(NAMESPACE, label_selector="app=typed").items)


def check_watches(core):
    """A resumed watch delivers the changes that happened since the previous watch ended."""
    start = core.list_namespaced_config_map(NAMESPACE).metadata.resource_version

    def changes(resource_version, count):
        watcher, seen = watch.Watch(), []
        lister = core.list_namespaced_config_map
        for event in watcher.stream(lister, NAMESPACE, resource_version=resource_version, timeout_seconds=TIMEOUT_SECONDS):
            seen.append((event["type"], event["object"].metadata.name))
            if len(seen) == count:
                watcher.stop()
        return seen, watcher.resource_version

    core.create_namespaced_config_map(NAMESPACE, config_map("seen"))
    seen, resume = changes(start, 1)
    check(seen == [("ADDED", "seen")], seen)
    core.patch_namespaced_config_map("seen", NAMESPACE, {"data": {"k": "w"}})
    core.delete_namespaced_config_map("seen", NAMESPACE)
    seen, _ = changes(resume, 2)
    check(seen == [("MODIFIED", "seen"), ("DELETED", "seen")], seen)


def check_dynamic_client(api):
    """The dynamic client finds a resource through discovery, given only its API version and kind."""
    maps = dynamic.DynamicClient(api).resources.get(api_version="v1", kind="ConfigMap")
    body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "dynamic"}, "data": {"k": "v"}}
    maps.create(body=body, namespace=NAMESPACE)
    for content_type, patch, expected in [
        ("application/merge-patch+json", {"data": {"k": "merge"}}, "merge"),
        ("application/strategic-merge-patch+json", {"data": {"k": "strategic"}}, "strategic"),
        ("application/json-patch+json", [{"op": "replace", "path": "/data/k", "value": "json"}], "json"),
    ]:
        patched = maps.patch(name="dynamic", namespace=NAMESPACE, body=patch, content_type=content_type)
        check(patched.data.k == expected, patched)
    applied = maps.server_side_apply(body=body, namespace=NAMESPACE, field_manager="a", force_conflicts=True)
    check("a" in [entry.manager for entry in applied.metadata.managedFields], applied)
    other = {**body, "data": {"k": "other"}}
    try:
        maps.server_side_apply(body=other, namespace=NAMESPACE, field_manager="b")
        raise AssertionError("expected a conflict between two field managers")
    except ConflictError as conflict:
        check(".data.k" in str(conflict.body), conflict.body)
    check(maps.get(namespace=NAMESPACE, field_selector="metadata.name=dynamic").items[0].data.k == "v")
    maps.delete(name="dynamic", namespace=NAMESPACE)
    try:
        maps.get(name="dynamic", namespace=NAMESPACE)
        raise AssertionError("the ConfigMap still exists after its deletion")
    except NotFoundError:
        pass


CRD = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "snakes.python.example.com"},
    "spec": {
        "group": "python.example.com",
        "scope": "Namespaced",
        "names": {"plural": "snakes", "kind": "Snake"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {
                    "openAPIV3Schema": {
                        "type": "object",
                        "properties": {
                            "spec": {"type": "object", "properties": {"length": {"type": "integer", "minimum": 1}}},
                            "status": {"type": "object", "properties": {"awake": {"type": "boolean"}}},
                        },
                    }
                },
            }
        ],
    },
}


def check_custom_resources(api):
    extensions = client.ApiextensionsV1Api(api)
    name = CRD["metadata"]["name"]
    utils.create_from_dict(api, CRD)

    def established():
        conditions = extensions.read_custom_resource_definition(name).status.conditions or []
        return any(condition.type == "Established" and condition.status == "True" for condition in conditions)

    wait_until("the CRD is established", established)
    resource_path = ("python.example.com", "v1", NAMESPACE, "snakes")
    custom = client.CustomObjectsApi(api)
    snake = {"apiVersion": "python.example.com/v1", "kind": "Snake", "metadata": {"name": "kaa"}, "spec": {"length": 9}}
    custom.create_namespaced_custom_object(*resource_path, snake)
    check(custom.list_namespaced_custom_object(*resource_path)["items"][0]["spec"]["length"] == 9)
    custom.patch_namespaced_custom_object_status(*resource_path, "kaa", {"status": {"awake": True}})
    check(custom.get_namespaced_custom_object(*resource_path, "kaa")["status"]["awake"] is True)

    resource = dynamic.DynamicClient(api).resources.get(api_version="python.example.com/v1", kind="Snake")
    try:
        resource.create(body={**snake, "metadata": {"name": "short"}, "spec": {"length": 0}}, namespace=NAMESPACE)
        raise AssertionError("a spec.length below the minimum was accepted")
    except UnprocessibleEntityError as error:
        check("spec.length" in str(error.body), error.body)
    for event in resource.watch(namespace=NAMESPACE, timeout=TIMEOUT_SECONDS):
        check((event["type"], event["object"].metadata.name) == ("ADDED", "kaa"), event)
        break
    custom.delete_namespaced_custom_object(*resource_path, "kaa")
    extensions.delete_custom_resource_definition(name)


def check_auth(api):
    authorization = client.AuthorizationV1Api(api)
    attributes = client.V1ResourceAttributes(verb="create", resource="pods", namespace=NAMESPACE)
    spec = client.V1SelfSubjectAccessReviewSpec(resource_attributes=attributes)
    review = authorization.create_self_subject_access_review(client.V1SelfSubjectAccessReview(spec=spec))
    check(review.status.allowed, review)
    identity = client.AuthenticationV1Api(api).create_self_subject_review(client.V1SelfSubjectReview())
    check(identity.status.user_info.username.startswith("system:serviceaccount:clients:"), identity)
    core = client.CoreV1Api(api)
    wait_until("the namespace has a ServiceAccount", lambda: core.list_namespaced_service_account(NAMESPACE).items)
    token = client.AuthenticationV1TokenRequest(spec=client.V1TokenRequestSpec(audiences=["vault"]))
    token = core.create_namespaced_service_account_token("default", NAMESPACE, token)
    check(token.status.token.count(".") == 2)


POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "box", "namespace": NAMESPACE},
    "spec": {
        "terminationGracePeriodSeconds": 1,
        "containers": [
            {
                "name": "box",
                "image": "localhost/busybox:1",
                "imagePullPolicy": "IfNotPresent",
                "command": ["sh", "-c", "echo ready; exec httpd -f -p 8080 -h /etc"],
            }
        ],
    },
}


def check_pod_streams(api, core):
    utils.create_from_dict(api, POD)
    wait_until("the pod is running", lambda: core.read_namespaced_pod("box", NAMESPACE).status.phase == "Running")
    command = ["sh", "-c", "read line; echo heard $line; echo lost >&2; exit 3"]
    process = stream(
        core.connect_get_namespaced_pod_exec, "box", NAMESPACE, command=command,
        stdin=True, stdout=True, stderr=True, tty=False, _preload_content=False,
    )
    process.write_stdin("me\n")
    process.run_forever(timeout=TIMEOUT_SECONDS)
    check(process.read_stdout() == "heard me\n" and process.read_stderr() == "lost\n", process)
    check(process.returncode == 3, process.returncode)
    plain = stream(
        core.connect_get_namespaced_pod_exec, "box", NAMESPACE, command=["echo", "hello"],
        stdin=False, stdout=True, stderr=True, tty=False,
    )
    check(plain == "hello\n", plain)
    check_port_forward(core)
    check(core.read_namespaced_pod_log("box", NAMESPACE, tail_lines=1) == "ready\n")
    log_watcher = watch.Watch()
    for line in log_watcher.stream(core.read_namespaced_pod_log, "box", NAMESPACE):
        check(line == "ready", line)
        log_watcher.stop()
        break


def check_port_forward(core):
    forward = portforward(core.connect_get_namespaced_pod_portforward, "box", NAMESPACE, ports="8080")
    socket = forward.socket(8080)
    socket.setblocking(True)
    socket.settimeout(TIMEOUT_SECONDS)
    socket.sendall(b"GET /passwd HTTP/1.0\r\n\r\n")
    page = b""
    while part := socket.recv(65536):
        page += part
    check(b"root:" in page and forward.error(8080) is None, page)


def check_deployment(api, core):
    apps = client.AppsV1Api(api)
    labels = {"app": "still"}
    template = {"metadata": {"labels": labels}, "spec": POD["spec"]}
    spec = {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}
    apps.create_namespaced_deployment(NAMESPACE, {"metadata": {"name": "still"}, "spec": spec})
    scale = apps.patch_namespaced_deployment_scale("still", NAMESPACE, {"spec": {"replicas": 1}})
    check(scale.spec.replicas == 1, scale)
    # The status is absent until the controller has reconciled the Deployment.
    status = lambda: apps.read_namespaced_deployment_status("still", NAMESPACE).status
    wait_until("the Deployment has a ready replica", lambda: getattr(status(), "ready_replicas", None) == 1)
    events = core.list_namespaced_event(NAMESPACE, field_selector="involvedObject.name=still")
    check(any(event.reason == "ScalingReplicaSet" for event in events.items), events)
    foreground = client.V1DeleteOptions(propagation_policy="Foreground")
    apps.delete_namespaced_deployment("still", NAMESPACE, body=foreground)

    def pods_are_deleted():
        return not core.list_namespaced_pod(NAMESPACE, label_selector="app=still").items

    wait_until("the Deployment's pods are deleted", pods_are_deleted)


def main():
    config.load_kube_config()
    api, core = client.ApiClient(), client.CoreV1Api()
    check(client.VersionApi().get_code().minor == "35")
    check_typed_client(core)
    check_pagination(core)
    check_watches(core)
    check_dynamic_client(api)
    check_custom_resources(api)
    check_auth(api)
    check_pod_streams(api, core)
    check_deployment(api, core)


main()
