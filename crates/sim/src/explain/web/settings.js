// The part of "What if" that changes any setting of the scenario. Those that a cause names come first.

import { button, byId, codeSpans, element, field } from "./dom.js";
import { state } from "./state.js";

/** @typedef {{path: string, value: string, is_default: boolean}} Setting As in `by_path.rs`. */

/** The settings of the run that is shown. @type {Setting[]} */
let shownSettings = [];

const selectedSetting = () => shownSettings.find(({ path }) => path === field("setting").value);

function showValue() {
  field("value").value = selectedSetting()?.value ?? "";
}

/** @param {(setting: string, value: string) => unknown} set An empty value stands for the default. */
export function settingsForm(set) {
  const menu = element("select", { id: "setting", "aria-label": "A setting" });
  menu.onchange = showValue;
  const form = element("form", { class: "row", id: "settings" },
    menu,
    element("input", { id: "value", "aria-label": "Its value", placeholder: "none", autocomplete: "off", autocapitalize: "off", spellcheck: "false" }),
    element("button", { id: "set" }, "Set"),
    button(() => set(field("setting").value, ""), { id: "reset", type: "button" }, "Default"));
  form.onsubmit = (event) => {
    event.preventDefault();
    // The shortcuts, such as U, do not work in a text field.
    byId("set").focus();
    set(field("setting").value, field("value").value.trim());
  };
  return form;
}

/** Fills the menu, and keeps its selection. @param {Setting[]} settings */
export function showSettings(settings) {
  const selected = field("setting").value;
  const isEdited = Boolean(selected) && document.activeElement === byId("value");
  shownSettings = settings;

  const names = state.runs.flatMap((run) => run.cause?.sentences ?? []).flatMap(({ text }) => codeSpans(text));
  const isNamed = (/** @type {Setting} */ { path }) => names.some((name) => path === name || path.endsWith(`.${name}`));
  const others = settings.filter((setting) => !isNamed(setting));
  const groups = {
    "Named in the cause": settings.filter(isNamed),
    "Set in this run": others.filter((setting) => !setting.is_default),
    "At their defaults": others.filter((setting) => setting.is_default),
  };
  const options = Object.entries(groups).filter(([, some]) => some.length).map(([label, some]) =>
    element("optgroup", { label }, ...some.map(({ path }) => element("option", { value: path }, path === "flaw" ? "planted bug" : path))));
  byId("setting").replaceChildren(...options);

  if (selected) field("setting").value = selected;
  if (!isEdited) showValue();
}
