/** The settings of a topic or a broker, with the source of each value. */

import { path, request } from "../core/api.js";
import { bytes, duration } from "../core/format.js";
import { html } from "../core/html.js";
import { usePoll } from "../core/poll.js";
import { query } from "../core/router.js";
import { Field, QueryToggle, SearchBox, searched, useFields } from "./controls.js";
import { DialogButton, FormDialog } from "./dialog.js";
import { Badge, Card, Empty, loaded } from "./layout.js";
import { table } from "./table.js";

/** @typedef {import("../core/types.js").Setting} Setting */
/** @typedef {{url: string, setting: Setting, owner: string}} DialogProps */

/** @type {Record<string, string>} In the order of precedence. */
const SOURCES = {
  DYNAMIC_TOPIC_CONFIG: "Topic",
  DYNAMIC_BROKER_CONFIG: "Broker",
  DYNAMIC_DEFAULT_BROKER_CONFIG: "Cluster",
  STATIC_BROKER_CONFIG: "Configuration file",
  DEFAULT_CONFIG: "Default",
};

/** Changing one of these can delete records, so the user must type the name of the topic or broker. */
const DESTRUCTIVE = /^(log\.)?(retention\.(ms|minutes|hours|bytes)|cleanup\.policy)$/;

/**
 * Returns a duration or a size in larger units, or null.
 * @param {string} name
 * @param {string | null} value
 */
export function readable(name, value) {
  if (value === null || !/^\d{4,15}$/.test(value)) return null;
  if (name.endsWith(".ms")) return duration(Number(value) / 1000);
  return name.endsWith(".bytes") ? bytes(Number(value)) : null;
}

/** @param {DialogProps} props */
function confirmName({ setting, owner }) {
  return DESTRUCTIVE.test(setting.name) ? owner : undefined;
}

/** @param {DialogProps} props */
function EditDialog(props) {
  const { name, value } = props.setting;
  const { values, bind } = useFields({ value: value ?? "" });
  const save = async () => {
    await request("PUT", props.url + path`/${name}`, { value: values.value });
    return `Changed ${name}.`;
  };
  return html`<${FormDialog} title="Edit ${name}" action="Save" onSubmit=${save} confirmName=${confirmName(props)}>
    <${Field} label="Value" class="mono" hint=${readable(name, values.value)} ...${bind("value")} />
    ${confirmName(props) && html`<p class="muted">This setting decides which records are deleted.</p>`}
  <//>`;
}

/** @param {DialogProps} props */
function ResetDialog(props) {
  const { name, source, synonyms } = props.setting;
  const inherited = synonyms.find((synonym) => synonym.source !== source);
  const reset = async () => {
    await request("DELETE", props.url + path`/${name}`);
    return `Reset ${name}.`;
  };
  return html`<${FormDialog} title="Reset ${name}" action="Reset" onSubmit=${reset} confirmName=${confirmName(props)}>
    <p>The setting returns to its inherited value${inherited?.value && html`, <code>${inherited.value}</code>`}.</p>
  <//>`;
}

/** @param {{url: string, owner: string, ownSource: string}} props `url` is the v3 `configs` route of `owner`. */
export function Settings({ url, owner, ownSource }) {
  /** @type {import("../core/types.js").Resource<{data: Setting[]}>} */
  const resource = usePoll(url, 10_000);
  const isDefault = (/** @type {Setting} */ setting) => setting.source === "DEFAULT_CONFIG";
  const actions = (/** @type {Setting} */ setting) => {
    const button = (/** @type {string} */ label, /** @type {Function} */ dialog) =>
      html`<${DialogButton} label=${label} ariaLabel="${label} ${setting.name}" kind="quiet"
        dialog=${html`<${dialog} url=${url} setting=${setting} owner=${owner} />`} />`;
    if (setting.is_read_only) return html`<span class="muted">Read-only</span>`;
    return html`${setting.source === ownSource && button("Reset", ResetDialog)}${button("Edit", EditDialog)}`;
  };
  const valueCell = (/** @type {Setting} */ { name, value, is_sensitive }) =>
    html`<code>${is_sensitive ? "••••••" : value}</code> <span class="muted unit">${readable(name, value)}</span>`;
  const sourceCell = (/** @type {Setting} */ setting) =>
    isDefault(setting)
      ? html`<span class="muted">Default</span>`
      : html`<${Badge} tone=${setting.source === ownSource ? "info" : "neutral"}>${SOURCES[setting.source]}<//>`;
  return html`<${Card}>
    <div class="toolbar"><${SearchBox} label="Search settings" /><${QueryToggle} label="Hide defaults" parameter="changed" /></div>
    ${loaded(resource, ({ data }) =>
      table({
        label: "Settings",
        rows: searched(data, (setting) => setting.name).filter(
          (setting) => !(query().has("changed") && isDefault(setting)),
        ),
        defaultOrder: "Source",
        rowKey: (setting) => setting.name,
        empty: html`<${Empty} icon="ok" title="Every setting has its default value" />`,
        columns: [
          { label: "Setting", sort: (setting) => setting.name, cell: (setting) => setting.name },
          { label: "Value", kind: "wrap", cell: valueCell },
          { label: "Source", sort: (setting) => Object.keys(SOURCES).indexOf(setting.source), cell: sourceCell },
          { label: "", cell: actions },
        ],
      }),
    )}
  <//>`;
}
