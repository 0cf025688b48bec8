/** The pages that appear instead of the console while there is no session. */

import { useLayoutEffect, useState } from "preact/hooks";
import { asError } from "../core/api.js";
import { sentence } from "../core/format.js";
import { html } from "../core/html.js";
import { ICON } from "../core/router.js";
import { logIn } from "../core/session.js";
import { Field, Segmented, useFields } from "../ui/controls.js";
import { Card, Notice } from "../ui/layout.js";

/** @param {{title: string, children: import("../core/html.js").Content}} props */
function Entrance({ title, children }) {
  useLayoutEffect(() => {
    document.title = `${title} · Trimaran`;
    document.querySelector("input")?.focus();
  }, [title]);
  return html`<main class="entrance">
    <div class="brand"><img src=${ICON} alt="" />Trimaran</div>
    <${Card} padded><div><h1>${title}</h1><p class="muted">${location.host}</p></div>${children}<//>
  </main>`;
}

/** @param {{error: Error}} props */
export function UnavailablePage({ error }) {
  return html`<${Entrance} title="Waiting for the broker">
    <${Notice} tone="warning">${sentence(error.message)}<//>
    <p class="muted">The console opens as soon as the broker is ready.</p>
  <//>`;
}

/** @param {{schemes: string[], hasExpired: boolean}} props */
export function LoginPage({ schemes, hasExpired }) {
  const { values, bind } = useFields({ scheme: schemes[0] ?? "Basic", user: "", password: "", token: "" });
  const [status, setStatus] = useState(/** @type {{isBusy?: boolean, error?: Error}} */ ({}));
  const usesToken = values.scheme === "Bearer";
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    setStatus({ isBusy: true });
    const { user, password, token } = values;
    logIn(usesToken ? { token } : { user, password }).catch((error) => setStatus({ error: asError(error) }));
  };
  const options = [
    ["Basic", "Password"],
    ["Bearer", "Token"],
  ];
  return html`<${Entrance} title="Log in">
    ${hasExpired && !status.error && html`<${Notice}>Your credentials are no longer valid. Log in again.<//>`}
    ${schemes.length > 1 && html`<div><${Segmented} label="Method" options=${options} ...${bind("scheme")} /></div>`}
    <form class="login-form" onSubmit=${submit}>
      ${
        usesToken
          ? html`<${Field} label="Access token" type="password" required pattern="\\s*[!-~]+\\s*" ...${bind("token")} />`
          : html`<${Field} label="User" required autocomplete="username" ...${bind("user")} />
            <${Field} label="Password" type="password" required autocomplete="current-password" ...${bind("password")} />`
      }
      ${status.error && html`<${Notice} tone="danger">${sentence(status.error.message)}<//>`}
      <button type="submit" class="primary" disabled=${status.isBusy}>Log in</button>
    </form>
  <//>`;
}
