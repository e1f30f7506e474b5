// Converts between an object's JSON and its YAML, and turns an edit into a merge patch. Loaded on demand.

import { Document, parse, parseDocument, visit, type Tags } from "yaml";

type Fields = Record<string, unknown>;

export interface Manifest {
  yaml: string;
  resourceVersion: string;
  /** What stays the same when only the status changes. */ content: string;
}

function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Kubernetes reads YAML 1.1, in which `0644` is octal, but takes dates, `12:30`, `.` and `e1` for strings. */
function kubernetesTags(tags: Tags): Tags {
  return tags.flatMap((tag): Tags => {
    if (typeof tag === "string" || tag.format === "TIME") return [];
    if (/:(map|seq|str|null|bool|merge)$/.test(tag.tag)) return [tag];
    if (!/:(int|float)$/.test(tag.tag) || tag.collection || !tag.test) return [];
    return [{ ...tag, test: new RegExp(`(?=[-+]?\\.?[0-9iInN])${tag.test.source}`) }];
  });
}

function read(yaml: string): unknown {
  const document = parseDocument(yaml, { version: "1.1", intAsBigInt: true, customTags: kubernetesTags });
  if (document.errors[0]) throw document.errors[0];
  // An unknown tag, as in `password: !secret`, would be read as an empty string.
  const tag = document.warnings.find(({ code }) => code === "TAG_RESOLVE_FAILED");
  if (tag) throw new Error(`Put a value that starts with "!" in quotes. ${tag.message}`);
  return document.toJS();
}

function write(object: object): string {
  const document = new Document(object, { version: "1.1" });
  // As a block, a string of only white space would lose its spaces.
  visit(document, {
    Scalar(_, node) {
      if (String(node.value).trim() === "") node.type = "QUOTE_DOUBLE";
    },
  });
  return document.toString({ lineWidth: 0, doubleQuotedAsJSON: true });
}

/** Unlike `JSON.stringify`, keeps all digits of a 64-bit integer. */
function toJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(toJson).join(",")}]`;
  if (isFields(value))
    return `{${Object.entries(value)
      .map(([key, field]) => `${JSON.stringify(key)}:${toJson(field)}`)
      .join(",")}}`;
  if (typeof value === "number" && !Number.isFinite(value))
    throw new Error(`JSON has no number ${value}; put the value in quotes`);
  return typeof value === "bigint" ? value.toString() : JSON.stringify(value);
}

export function fromJson(json: string): Manifest {
  const object = parse(json, { intAsBigInt: true, uniqueKeys: false }) as {
    metadata: Fields & { resourceVersion?: string };
  };
  const { resourceVersion = "" } = object.metadata;
  delete object.metadata.resourceVersion;
  delete object.metadata.managedFields;
  delete object.metadata.generation;
  return {
    yaml: write(object),
    resourceVersion,
    content: toJson({ ...object, status: null }),
  };
}

function difference(before: Fields, after: Fields): Fields {
  const changes = new Map<string, unknown>(Object.keys(before).map((key) => [key, null]));
  for (const [key, value] of Object.entries(after)) {
    const old = changes.has(key) ? before[key] : null;
    if (toJson(old) === toJson(value)) changes.delete(key);
    else changes.set(key, isFields(old) && isFields(value) ? difference(old, value) : value);
  }
  return Object.fromEntries(changes);
}

/** Returns a patch with only the edited fields, which applies only to this version of the object. */
export function mergePatch(original: string, edited: string, resourceVersion: string): string {
  const after = read(edited);
  if (!isFields(after) || !isFields(after.metadata))
    throw new Error("The YAML must be one object, with apiVersion, kind and metadata.");
  const patch = difference(read(original) as Fields, after);
  return toJson({ ...patch, metadata: { ...(patch.metadata as Fields | undefined), resourceVersion } });
}
