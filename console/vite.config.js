import { readFileSync, readdirSync } from "node:fs";
import { defineConfig } from "vite";

// Emits the license texts of all run-time packages, which minification strips from the bundles. The
// lock file also covers the packages of web workers, which are bundled separately.
function licenses() {
  const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");
  const escape = (text) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");

  function describe(path) {
    const { name, version, license, author } = JSON.parse(read(`${path}/package.json`));
    const texts = readdirSync(new URL(path, import.meta.url))
      .filter((file) => /^(licen[cs]e|notice|copying)/i.test(file))
      .map((file) => read(`${path}/${file}`));
    // A few packages name their license but do not include its text.
    const credit = author ? `Author: ${author.name ?? author}\n` : "";
    const body = texts.join("\n") || `${credit}License: ${license}`;
    return `<h2>${escape(`${name} ${version}`)}</h2>\n<pre>${escape(body)}</pre>\n`;
  }

  return {
    name: "licenses",
    generateBundle() {
      const sections = Object.entries(JSON.parse(read("package-lock.json")).packages)
        .filter(([path, entry]) => path && !entry.dev && !entry.optional)
        .map(([path]) => describe(path));
      const source = `<!doctype html>\n<title>Third-party licenses</title>\n${sections.join("")}`;
      this.emitFile({ type: "asset", fileName: "licenses.html", source });
    },
  };
}

export default defineConfig({
  base: "/dashboard/",
  plugins: [licenses()],
  build: {
    target: "es2022",
    // The server has one route for all files, /dashboard/{file}, so there are no subdirectories.
    assetsDir: "",
    // The Content-Security-Policy allows files from the server, but no data: URLs.
    assetsInlineLimit: 0,
    reportCompressedSize: false,
    chunkSizeWarningLimit: 1000,
    rolldownOptions: {
      onwarn(warning, warn) {
        // Libraries mark their modules with "use client", which matters only to server rendering.
        if (warning.code !== "MODULE_LEVEL_DIRECTIVE") warn(warning);
      },
    },
  },
  // `npm run dev` forwards API requests to a running server.
  server: { proxy: { "^/(?!dashboard)": process.env.VECTRON_URL ?? "http://127.0.0.1:6333" } },
});
