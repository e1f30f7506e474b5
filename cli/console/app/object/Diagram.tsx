// The path of a request: Ingresses, Services, the workload and its pods.

import { Box, Boxes, Globe, Layers, Network, type LucideIcon } from "lucide-preact";
import type { JSX } from "preact";
import type { Ingress, Service, Workload } from "../api/objects";
import type { Remote } from "../api/remote";
import { cell, MAX_ROWS, useWindow, type Row, type Rows, type Selection } from "../api/window";
import { Card, type Tone } from "../components/basics";
import { count, counted } from "../lib/format";
import { selects } from "../lib/selectors";
import { objectUrl, useParameter } from "../lib/urls";
import type { Subject } from "./subject";

/** The height of a box with its gap, in pixels, as in diagram.css. */
const PITCH = 68;
const MAX_PODS = 6;

interface Item {
  title: string;
  detail: string;
  Icon: LucideIcon;
  tone?: Tone;
  href?: string;
  toggle?: () => void;
  /** The titles of the items in the next stage. By default, all of them. */
  leadsTo?: string[];
}

function ItemBox({ title, detail, Icon, tone = "neutral", href, toggle }: Item): JSX.Element {
  const content = (
    <>
      <Icon />
      <strong title={title}>{title}</strong>
      <span class="muted" title={detail}>
        {detail}
      </span>
    </>
  );
  return toggle ? (
    <button class={`item ${tone}`} onClick={toggle}>
      {content}
    </button>
  ) : (
    <a class={`item ${tone}`} href={href}>
      {content}
    </a>
  );
}

function Stage({ label, items, source }: { label: string; items: Item[]; source: Remote<Rows> }): JSX.Element {
  const absent = source.data ? `No ${label}` : source.error ? `Cannot list ${label}` : "Loading…";
  return (
    <ul aria-label={label}>
      {items.map((item) => (
        <li key={item.title}>
          <ItemBox {...item} />
        </li>
      ))}
      {items.length === 0 && <li class="absent">{absent}</li>}
    </ul>
  );
}

function Edges({ from, to }: { from: Item[]; to: Item[] }): JSX.Element {
  const height = Math.max(from.length, to.length, 1) * PITCH;
  const middle = (items: Item[], item: Item): number =>
    height / 2 + (items.indexOf(item) - (items.length - 1) / 2) * PITCH;
  const curves = from.flatMap((start) =>
    to
      .filter((end) => start.leadsTo?.includes(end.title) ?? true)
      .map((end) => `M0 ${middle(from, start)}C20 ${middle(from, start)} 20 ${middle(to, end)} 40 ${middle(to, end)}`),
  );
  return (
    <svg class="edges" width={40} height={height} aria-hidden>
      <path d={curves.join("")} />
    </svg>
  );
}

function serviceItem({ object: { spec }, ...row }: Row<Service>): Item {
  const ports = spec.ports?.map(({ port }) => port).join(", ") ?? "no ports";
  return {
    title: row.name,
    detail: `Service · ${spec.type} · ${ports}`,
    Icon: Network,
    href: objectUrl({ ...row, resource: "services" }),
  };
}

function ingressItem({
  object: {
    spec: { rules = [], defaultBackend },
  },
  ...row
}: Row<Ingress>): Item {
  const backends = [defaultBackend, ...rules.flatMap((rule) => rule.http?.paths.map((path) => path.backend))];
  return {
    title: row.name,
    detail: `Ingress · ${row.healthy ? "" : "no address · "}${rules.flatMap((rule) => rule.host ?? []).join(", ") || "any host"}`,
    Icon: Globe,
    tone: row.healthy ? "neutral" : "warning",
    href: objectUrl({ ...row, resource: "ingresses.networking.k8s.io" }),
    leadsTo: backends.flatMap((backend) => backend?.service?.name ?? []),
  };
}

/** Each pod that is not ready, and one item for the healthy ones. */
function usePodItems({ target }: Subject, pods: Selection): [Item[], Remote<Rows>] {
  const [unfolded, setUnfolded] = useParameter("unfolded");
  const all = useWindow(pods, { limit: unfolded ? 2 * MAX_PODS : 0 });
  const broken = useWindow(pods, { limit: MAX_PODS, unhealthy: true }).data?.rows ?? [];
  const { data } = all;
  if (!data) return [[], all];
  const { terminating = 0 } = data;
  const healthy = data.count - data.unhealthy - terminating;
  const shown = [...broken, ...data.rows.filter((row) => row.healthy && !broken.some(({ name }) => name === row.name))];
  const items = shown.map((row): Item => ({
    title: row.name,
    detail: [cell(data, row, "Status"), `${cell(data, row, "Ready")} ready`, cell(data, row, "Node")]
      .filter(Boolean)
      .join(" · "),
    Icon: Box,
    tone: !row.healthy ? "bad" : cell(data, row, "Status") === "Terminating" ? "neutral" : "good",
    href: objectUrl({ ...row, resource: "pods" }),
  }));
  const hidden = (unfolded ? data.count : data.unhealthy) - shown.length;
  if (hidden > 0)
    items.push({
      title: `${count(hidden)} more`,
      detail: "Open the list of pods",
      Icon: Boxes,
      href: objectUrl(target, "pods"),
    });
  if (terminating > 0 && !unfolded)
    items.push({
      title: counted(terminating, "terminating pod"),
      detail: "Open the list of pods",
      Icon: Boxes,
      href: objectUrl(target, "pods"),
    });
  if (healthy > 0)
    items.push({
      title: counted(healthy, "healthy pod"),
      detail: unfolded ? "Fold" : "Show each",
      Icon: Boxes,
      tone: "good",
      toggle: () => setUnfolded(unfolded ? "" : "true"),
    });
  return [items, all];
}

export function Diagram({ subject, pods }: { subject: Subject; pods: Selection }): JSX.Element {
  const {
    kind,
    target: { namespace, name },
    rows,
    row,
  } = subject;
  const whole = { limit: MAX_ROWS, includeObject: "Object" } as const;
  const allServices = useWindow<Service>({ resource: "services", namespace }, whole);
  const allIngresses = useWindow<Ingress>({ resource: "ingresses.networking.k8s.io", namespace }, whole);
  const labels = (row.object as Workload).spec.template.metadata?.labels;
  const services = (allServices.data?.rows ?? [])
    .filter(({ object }) => selects(object.spec.selector, labels))
    .map(serviceItem);
  const ingresses = (allIngresses.data?.rows ?? [])
    .map(ingressItem)
    .filter(({ leadsTo }) => services.some(({ title }) => leadsTo?.includes(title)));
  const ready = cell(rows, row, "Ready");
  const workload: Item[] = [
    {
      title: name,
      detail: ready ? `${kind.kind} · ${ready} ready` : kind.kind,
      Icon: Layers,
      tone: row.healthy ? "good" : "warning",
    },
  ];
  const [podItems, allPods] = usePodItems(subject, pods);
  const isPartial = [allServices, allIngresses].some(({ data }) => data && data.count > MAX_ROWS);
  return (
    <Card
      title="Topology"
      actions={isPartial && <span class="muted">From the first {MAX_ROWS} Services and Ingresses</span>}
    >
      <div class="diagram">
        <Stage label="Ingresses" items={ingresses} source={allIngresses} />
        <Edges from={ingresses} to={services} />
        <Stage label="Services" items={services} source={allServices} />
        <Edges from={services} to={workload} />
        <Stage label="workload" items={workload} source={{}} />
        <Edges from={workload} to={podItems} />
        <Stage label="pods" items={podItems} source={allPods} />
      </div>
    </Card>
  );
}
