import "@mantine/core/styles.css";
import "./style.css";

import { createTheme, MantineProvider } from "@mantine/core";
import { ModalsProvider } from "@mantine/modals";
import { QueryClientProvider } from "@tanstack/react-query";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { Router } from "wouter";
import { useHashLocation } from "wouter/use-hash-location";

import { queryClient } from "./api/queries";
import { App } from "./App";

const theme = createTheme({
  primaryColor: "indigo",
  primaryShade: 7,
  defaultRadius: "md",
  respectReducedMotion: true,
  components: {
    Badge: { defaultProps: { variant: "light", tt: "none" } },
    Checkbox: { defaultProps: { radius: "sm" } },
    Modal: { defaultProps: { closeButtonProps: { "aria-label": "Close" } } },
    Paper: { defaultProps: { withBorder: true } },
  },
});

// The router applies decodeURI to the location. This loses information: "%2B" and "%252B" both
// become "%2B". This hook therefore escapes each "%" first, so that decodeURI returns the original
// location. The routes then decode their own parameters.
function useEncodedLocation(): ReturnType<typeof useHashLocation> {
  const [location, navigate] = useHashLocation();
  return [location.replaceAll("%", "%25"), navigate];
}

createRoot(document.getElementById("root")!).render(
  <StrictMode>
    <MantineProvider theme={theme} defaultColorScheme="auto">
      <QueryClientProvider client={queryClient}>
        <Router hook={useEncodedLocation} hrefs={(path) => `#${path}`}>
          <ModalsProvider>
            <App />
          </ModalsProvider>
        </Router>
      </QueryClientProvider>
    </MantineProvider>
  </StrictMode>,
);
