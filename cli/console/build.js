// Compiles `app` into `dist`. With --check, fails instead if `dist` differs from the result.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { argv } from "node:process";
import { build } from "esbuild";
// Unlike Node.js's zlib, this gives the same bytes on every machine.
import { gzipSync, strToU8 } from "fflate";

const { outputFiles, metafile } = await build({
  entryPoints: ["app/main.tsx"],
  outdir: "dist",
  publicPath: "/assets",
  entryNames: "[name]-[hash]",
  loader: { ".svg": "file" },
  target: ["chrome123", "firefox124", "safari17.5"],
  format: "esm",
  bundle: true,
  splitting: true,
  minify: true,
  legalComments: "none",
  metafile: true,
  write: false,
});
const files = new Map(outputFiles.map((file) => [basename(file.path), file.text]));

/** @returns {string} The page, which refers to each file by its name with the hash. */
function page() {
  let html = readFileSync("app/index.html", "utf8");
  for (const name of files.keys()) html = html.replace(`/assets/${name.replace(/-\w+\./, ".")}`, `/assets/${name}`);
  return html;
}

/** @returns {string} The licences of the bundled packages. */
function licences() {
  const packages = Object.keys(metafile.inputs).flatMap(
    (path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
  );
  const texts = [...new Set(packages)].sort().map((directory) => {
    const file = readdirSync(directory).find((name) => /^licen[cs]e/i.test(name));
    if (!file) throw new Error(`${directory} has no licence file`);
    return `# ${directory.replace("node_modules/", "")}\n\n${readFileSync(`${directory}/${file}`, "utf8")}`;
  });
  return texts.join("\n\n");
}

files.set("index.html", page()).set("licences.txt", licences());
const bundle = [...files].map(([name, text]) => ({
  path: `dist/${name}.gz`,
  bytes: gzipSync(strToU8(text), { level: 9, mtime: 0 }),
}));

if (argv.includes("--check")) {
  const isEqual = bundle.every(({ path, bytes }) => existsSync(path) && readFileSync(path).equals(bytes));
  if (!isEqual || readdirSync("dist").length !== bundle.length) {
    throw new Error("dist does not match the sources: run `npm run build` in cli/console, and commit the result");
  }
} else {
  rmSync("dist", { recursive: true, force: true });
  mkdirSync("dist");
  for (const { path, bytes } of bundle) writeFileSync(path, bytes);
}
