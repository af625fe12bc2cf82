// The page Settings, whose rows come from the declarations of the settings.

import { act } from "./actions.js";
import { button, card, h, table } from "./dom.js";
import { read } from "./server.js";

export function settingsPage(app) {
  let reply;

  function change({ name, value, help, choices }) {
    const hasMembers = value.startsWith("{") || ["parameters", "localParameters", "models", "proxy"].includes(name);
    const options = choices?.map((word) => [word, word]);
    act({
      title: "Change setting",
      effect: `${help} The value "default" resets it.`,
      cluster: app.cluster,
      request: { action: "set", name },
      fields: [
        ...(hasMembers ? [{ name: "name", label: "Setting and member", value: `${name}.` }] : []),
        { name: "value", label: "Value", value: hasMembers ? "" : value, options },
      ],
      done: app.refresh,
    });
  }

  function applies(setting) {
    if (!reply.managed) return setting.applies;
    if (!reply.managed.includes(setting.name)) return setting.canChange ? "by the service" : "through the API";
    return setting.name === "ports" ? "restarts the cluster" : setting.applies;
  }

  function row(setting) {
    const canChange = reply.managed?.includes(setting.name) ?? setting.canChange;
    return [
      h("div", h("strong", setting.name), h("p.muted", setting.help.replaceAll("`", ""))),
      h("pre", { class: setting.isDefault && "muted" }, setting.value),
      applies(setting),
      canChange &&
        h(
          "div",
          { id: `setting-${setting.name}` },
          button("Change", () => change(setting), "small"),
        ),
    ];
  }

  return {
    interval: 2000,
    async load() {
      reply = await read("settings", { cluster: app.cluster.id });
    },
    view() {
      const notices = (app.cluster.status?.definitionProblems ?? []).map((text) => h("p.notice.warning", text));
      return card("Settings", null, notices, table(["Setting", "Value", "Change", ""], reply.settings.map(row)));
    },
  };
}
