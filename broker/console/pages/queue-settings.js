/** The settings of a queue. */

import { path, request } from "../core/api.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { Field, useFields } from "../ui/controls.js";
import { DialogButton, FormDialog } from "../ui/dialog.js";
import { Badge, Card, loaded } from "../ui/layout.js";
import { readable } from "../ui/settings.js";
import { table } from "../ui/table.js";

/** @typedef {import("../core/types.js").QueueSetting} QueueSetting */
/** @typedef {{url: string, setting: QueueSetting}} DialogProps */

/** @param {DialogProps} props */
function EditDialog({ url, setting: { name, value, description } }) {
  const { values, bind } = useFields({ value });
  const save = async () => {
    await request("PUT", url, { [name]: values.value });
    return `Changed ${name}.`;
  };
  return html`<${FormDialog} title="Edit ${name}" action="Save" onSubmit=${save}>
    <p class="muted">${description}</p>
    <${Field} label="Value" class="mono" hint=${readable(name, values.value)} ...${bind("value")} />
  <//>`;
}

/** @param {DialogProps} props */
function ResetDialog({ url, setting: { name, default_value } }) {
  const reset = async () => {
    await request("PUT", url, { [name]: null });
    return `Reset ${name}.`;
  };
  return html`<${FormDialog} title="Reset ${name}" action="Reset" onSubmit=${reset}>
    <p>The setting returns to its default${default_value ? html`, <code>${default_value}</code>` : ", which is empty"}.</p>
  <//>`;
}

/** @param {{name: string}} props */
export function QueueSettings({ name }) {
  const url = path`/v1/queues/${name}/settings`;
  /** @type {import("../core/types.js").Resource<{settings: QueueSetting[]}>} */
  const resource = usePoll(url, 10_000);
  const actions = (/** @type {QueueSetting} */ setting) => {
    const button = (/** @type {string} */ label, /** @type {Function} */ dialog) =>
      html`<${DialogButton} label=${label} ariaLabel="${label} ${setting.name}" kind="quiet"
        dialog=${html`<${dialog} url=${url} setting=${setting} />`} />`;
    return html`${!setting.is_default && button("Reset", ResetDialog)}${button("Edit", EditDialog)}`;
  };
  const valueCell = (/** @type {QueueSetting} */ { name, value }) =>
    html`<code>${value}</code> <span class="muted unit">${readable(name, value)}</span>`;
  const sourceCell = (/** @type {QueueSetting} */ { is_default }) =>
    is_default ? html`<span class="muted">Default</span>` : html`<${Badge} tone="info">Queue<//>`;
  return html`<${Card}>
    ${loaded(resource, ({ settings }) =>
      table({
        label: "Settings",
        rows: settings,
        defaultOrder: "Source",
        rowKey: (setting) => setting.name,
        columns: [
          { label: "Setting", sort: (setting) => setting.name, cell: (setting) => setting.name },
          { label: "Value", kind: "wrap", cell: valueCell },
          { label: "Source", sort: (setting) => Number(setting.is_default), cell: sourceCell },
          { label: "", cell: actions },
        ],
      }),
    )}
  <//>`;
}
