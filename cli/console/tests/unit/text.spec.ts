import { expect, test } from "@playwright/test";
import { fromJson, mergePatch } from "../../app/editor/manifest";
import { labelSelector, selects } from "../../app/lib/selectors";
import { LogBuffer, MAX_LINES } from "../../app/logs/buffer";

const patchOf = (before: string, after: string) =>
  mergePatch(`metadata: {}\n${before}`, `metadata: {}\n${after}`, "7").replace(/,?"metadata":.*/, "}");

test("a patch has only the edited fields, typed as Kubernetes types them", () => {
  expect(patchOf("a: {b: 1, c: 2, d: 3}", "a: {b: 1, c: 4}")).toBe('{"a":{"c":4,"d":null}}');
  expect(patchOf("", "a: [0644, yes, 12:30, 2026-01-02, 9007199254740993, 1.5, ., e1, 1.2.3, 089]")).toBe(
    '{"a":[420,true,"12:30","2026-01-02",9007199254740993,1.5,".","e1","1.2.3",89]}',
  );
  expect(patchOf("a: {}", "a: {__proto__: x, constructor: z}")).toBe('{"a":{"__proto__":"x","constructor":"z"}}');
  for (const bad of [
    "",
    "- a",
    "metadata: {}\n---\nb: 1",
    "metadata: {a: 1, a: 2}",
    "metadata: {a: .inf}",
    "metadata: {}\na: !secret",
  ]) {
    expect(() => mergePatch("metadata: {}", bad, "7"), bad).toThrow();
  }
});

test("strings survive the editor", () => {
  const pieces = [
    "",
    " ",
    "\n",
    "\r\n",
    "\t",
    "y",
    "0",
    "8",
    ".",
    "e",
    ":",
    "#",
    "-",
    "'",
    '"',
    "\\",
    "\u001b",
    "\u0085",
    "\u2028",
    "\ufeff",
    "é",
    "<<",
    "~",
    "_",
  ];
  const list = pieces.flatMap((a) => pieces.flatMap((b) => pieces.map((c) => a + b + c)));
  const { yaml } = fromJson(JSON.stringify({ metadata: {}, list }));
  const result = (JSON.parse(mergePatch("metadata: {}", yaml, "7")) as { list: unknown[] }).list;
  expect(list.filter((text, index) => text !== result[index])).toEqual([]);
});

test("logs are merged by time, and a resumed stream repeats and loses nothing", () => {
  const buffer = new LogBuffer();
  function stream(source: string, ...lines: string[]) {
    const { onLine } = buffer.resume(source);
    for (const line of lines) onLine(`2026-01-02T03:04:${line}`);
  }
  stream("a", "05Z one", "05.25Z three");
  stream("b", "05.2Z two\r");
  stream("a", "05Z one", "05.25Z three", "05.25Z four", "06Z \u001b[1mfive\u202e");
  expect(buffer.read().map(({ text }) => text)).toEqual(["one", "two", "three", "four", "five\ufffd"]);
  stream("b", ...Array<string>(2 * MAX_LINES).fill("07Z more"));
  expect(buffer.read()).toHaveLength(MAX_LINES);
});

test("selectors keep their expressions, and an empty one selects no pod", () => {
  const matchExpressions = [
    { key: "b", operator: "NotIn", values: ["1", "2"] },
    { key: "c", operator: "DoesNotExist" },
  ];
  expect(labelSelector({ matchLabels: { a: "x" }, matchExpressions })).toBe("a=x,b notin (1,2),!c");
  expect([selects({}, { a: "x" }), selects({ a: "x" }, { a: "x", b: "y" })]).toEqual([false, true]);
});
