// The dialog of every action: it shows the commands that do the same, asks for confirmation, and runs them.

import { button, copyable, field, h, patch, problem, select } from "./dom.js";
import { call, read } from "./server.js";

const dialog = document.getElementById("dialog");
let current;

/**
 * Opens the dialog. `request` has the fixed members of the call, and each of `fields` asks for another one.
 * `done` receives the complete request after it has succeeded.
 */
export function act({ title, effect, cluster, request, fields = [], done }) {
  const values = Object.fromEntries(fields.map(({ name, value }) => [name, value]));
  const state = { confirmation: "", previews: 0 };
  const body = () => ({ cluster: cluster?.id, ...request, ...values });
  const isReady = () =>
    state.plan && !state.isRunning && (!state.plan.isDestructive || state.confirmation === cluster.name);

  async function preview() {
    const number = ++state.previews;
    const outcome = await read("action", { ...body(), password: "", isPreview: true }).catch((error) => error);
    if (number !== state.previews) return;
    [state.plan, state.error] = outcome instanceof Error ? [undefined, outcome.message] : [outcome, undefined];
    render();
  }

  async function submit(event) {
    event.preventDefault();
    if (!isReady()) return;
    Object.assign(state, { isRunning: true, error: undefined, previews: state.previews + 1 });
    render();
    try {
      const reply = await call("action", { ...body(), confirmation: state.confirmation });
      state.output = reply.output.filter(Boolean).join("\n");
      if (!state.output && current === state) dialog.close();
      done?.(body());
    } catch (error) {
      state.error = error.message;
    }
    state.isRunning = false;
    render();
    if (state.output) dialog.querySelector("button.primary")?.focus();
  }

  function control({ name, label, type = "text", options }) {
    const change = (value) => {
      values[name] = type === "number" ? Number(value) : value;
      preview();
    };
    if (options) return field(label, select(label, options, String(values[name]), change));
    const oninput = (event) => change(event.target.value);
    return field(
      label,
      h("input", { id: `field-${name}`, type, value: values[name], required: true, autocomplete: "off", oninput }),
    );
  }

  function confirmation() {
    const oninput = (event) => {
      state.confirmation = event.target.value;
      render();
    };
    const input = h("input", { id: "confirmation", value: state.confirmation, autocomplete: "off", oninput });
    return field(["Type ", h("strong", cluster.name), " to confirm"], input);
  }

  function render() {
    if (current !== state) return;
    const kind = state.plan?.isDestructive ? "danger" : "primary";
    const run = h(
      "button",
      { type: "submit", class: kind, disabled: !isReady() },
      state.isRunning ? "Running…" : title,
    );
    const form = state.output
      ? [
          h("pre.output", { role: "status" }, state.output),
          h(
            "footer",
            button("Close", () => dialog.close(), "primary"),
          ),
        ]
      : [
          h("p.muted", effect),
          h("div.fields", fields.map(control), state.plan?.isDestructive && confirmation()),
          h("div", state.plan && [h("h3", "The same on the command line"), copyable(state.plan.commands.join("\n"))]),
          h("div", problem(state.error), state.isRunning && h("progress", { "aria-label": "Running" })),
          h(
            "footer",
            button(state.isRunning ? "Hide" : "Cancel", () => dialog.close()),
            run,
          ),
        ];
    patch(dialog, h("div", h("form", { onsubmit: submit }, h("h2", { id: "dialog-title" }, title), form)));
    // An action that has been hidden must still report its failure.
    if (!dialog.open && state.error && state.wasShown) dialog.showModal();
  }

  current = state;
  dialog.replaceChildren();
  preview().then(() => {
    if (current !== state) return;
    dialog.showModal();
    state.wasShown = true;
  });
}
