/** Starts the console: applies the theme, finds out who the user is, and renders the page for the URL. */

import { render } from "preact";
import { useEffect } from "preact/hooks";
import { html } from "./core/html.js";
import { locationStore } from "./core/router.js";
import { restoreSession, sessionStore } from "./core/session.js";
import { useStore } from "./core/store.js";
import { applySavedTheme } from "./core/theme.js";
import { LoginPage, UnavailablePage } from "./pages/login.js";
import { pageFor } from "./routes.js";
import { Shell } from "./ui/shell.js";

function App() {
  const session = useStore(sessionStore);
  const url = useStore(locationStore);
  useEffect(() => {
    restoreSession();
  }, []);
  switch (session.status) {
    case "loading":
      return null;
    case "unavailable":
      return html`<${UnavailablePage} error=${session.error} />`;
    case "login-required":
      return html`<${LoginPage} schemes=${session.schemes} hasExpired=${session.hasExpired} />`;
    case "ready":
      return html`<${Shell} session=${session}>${pageFor(url.pathname)}<//>`;
  }
}

applySavedTheme();
render(html`<${App} />`, /** @type {HTMLElement} */ (document.getElementById("app")));
