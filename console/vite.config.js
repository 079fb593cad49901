import { defineConfig } from "vite";

export default defineConfig({
  base: "/dashboard/",
  build: {
    target: "es2022",
    // The server has one route for all files, /dashboard/{file}, so there are no subdirectories.
    assetsDir: "",
    // The Content-Security-Policy allows files from the server, but no data: URLs.
    assetsInlineLimit: 0,
    reportCompressedSize: false,
    chunkSizeWarningLimit: 1000,
    rollupOptions: {
      onwarn(warning, warn) {
        // Libraries mark their modules with "use client", which matters only to server rendering.
        if (warning.code !== "MODULE_LEVEL_DIRECTIVE") warn(warning);
      },
    },
  },
  // `npm run dev` forwards API requests to a running server.
  server: { proxy: { "^/(?!dashboard)": process.env.VECTRON_URL ?? "http://127.0.0.1:6333" } },
});
