// The pages Events, Logs, Regions and Cost.

import { act } from "./actions.js";
import { capitalized, nameOf } from "./clusters.js";
import {
  badge,
  button,
  bytes,
  card,
  checkbox,
  copyable,
  dateAndTime,
  empty,
  h,
  milliseconds,
  money,
  number,
  table,
} from "./dom.js";
import { read } from "./server.js";

function searchBox(app, state) {
  const oninput = (event) => {
    state.search = event.target.value;
    app.refresh();
  };
  return h("input", {
    id: "search",
    type: "search",
    placeholder: "Search",
    "aria-label": "Search",
    value: state.search ?? "",
    oninput,
  });
}

export function eventsPage(app) {
  const state = {};
  let events;
  const severities = { warning: "warning", error: "critical", failure: "critical" };
  const row = ({ time, kind, text }) => [
    h("time", dateAndTime(time / 1e6)),
    badge(severities[kind] ?? "idle", capitalized(kind)),
    h("pre", text),
  ];
  return {
    interval: 2000,
    async load() {
      ({ events } = await read("events", { cluster: app.cluster.id, ...state }));
    },
    view: () =>
      card(
        "Events",
        searchBox(app, state),
        events.length > 0
          ? table(["Time", "Kind", "Event"], events.toReversed().map(row))
          : empty("No event was found."),
      ),
  };
}

export function logsPage(app) {
  const state = { isSlowOnly: false };
  let entries;
  const row = ({ instance, text }) => [h("span.name", nameOf(app.cluster, instance ?? "")), h("pre", text)];
  const filter = (isSlowOnly) => {
    state.isSlowOnly = isSlowOnly;
    app.refresh();
  };
  return {
    interval: 3000,
    async load() {
      ({ entries } = await read("logs", { cluster: app.cluster.id, ...state }));
    },
    view: () =>
      card(
        "Error and slow query logs",
        [checkbox("Only slow statements", state.isSlowOnly, filter), searchBox(app, state)],
        copyable(`borealis logs ${app.cluster.directory} --follow${state.isSlowOnly ? " --slow" : ""}`),
        entries.length > 0
          ? table(["Instance", "Entry, the newest first"], entries.map(row))
          : empty("No entry was found in the last mebibyte of the logs."),
      ),
  };
}

export function regionsPage(app) {
  const states = { writing: ["ok", "Writing"], following: ["ok", "Replicating"], silent: ["critical", "Unreachable"] };
  function region({ name, state, lagMilliseconds, bytesSent, trouble }, global) {
    const isPrimary = name === global.primary;
    const effect = `${name} becomes the primary Region when it has every commit, so nothing is lost. Connections to the writer close.`;
    const open = () =>
      act({
        title: "Switch over",
        effect,
        cluster: app.cluster,
        request: { action: "switchover", target: name },
        done: app.refresh,
      });
    return h(
      "div.instance",
      { class: isPrimary ? "writer" : "reader" },
      h("div.title", h("strong", name), h("span.role", isPrimary ? "Primary" : "Secondary")),
      badge(...(states[state] ?? ["idle", capitalized(state)])),
      !isPrimary && [
        h(
          "dl",
          h("div", h("dt", "Lag"), h("dd", lagMilliseconds === undefined ? "–" : milliseconds(lagMilliseconds))),
          h("div", h("dt", "Received"), h("dd", bytes(bytesSent))),
        ),
        button("Switch over", open, "small"),
      ],
      problem(trouble),
    );
  }
  const problem = (text) => text && h("p.notice.warning", text);
  return {
    interval: 1000,
    view() {
      const { global, status } = app.cluster;
      if (!global)
        return card(
          "Regions",
          null,
          empty(
            status
              ? "This cluster is in one Region, and not part of a global database."
              : "There is no current status.",
          ),
        );
      const boxes = (isPrimary) =>
        global.regions.filter(({ name }) => (name === global.primary) === isPrimary).map((one) => region(one, global));
      return card(
        "Regions",
        h("span.muted", `As seen from ${global.region}`),
        h("div.regions", h("div", boxes(true)), h("span.flow", { "aria-hidden": "true" }, "→"), h("div", boxes(false))),
        problem(
          global.areCommitsWaiting &&
            "Commits are waiting, because no secondary Region is within the recovery point objective.",
        ),
      );
    },
  };
}

export function costPage(app) {
  let reply;
  const items = [
    ["compute", "Instances"],
    ["storage", "Storage"],
    ["io", "I/O"],
    ["backup", "Backup"],
    ["total", "Total"],
  ];
  const titles = { standard: "Standard", ioOptimized: "I/O-Optimized" };
  function bill(title, bill) {
    const amount = (tier, key) => h(key === "total" ? "strong" : "span", money(bill[tier][key], bill.book.currency));
    const rows = items.map(([key, label]) => [label, amount("standard", key), amount("ioOptimized", key)]);
    return card(
      title,
      null,
      table(
        ["Item", ...Object.entries(titles).map(([tier, name]) => `#${name}${tier === reply.tier ? " (in use)" : ""}`)],
        rows,
      ),
    );
  }
  return {
    interval: 30000,
    async load() {
      reply = await read("cost", { cluster: app.cluster.id });
    },
    view() {
      const { usage, book } = reply.bill;
      const facts = [
        ["Running", `${number(usage.seconds / 3600)} h`],
        ["Paused", `${number(usage.pausedSeconds / 3600)} h`],
        ["Serverless capacity", `${number(usage.acuSeconds / 3600)} ACU-hours`],
        ["Write I/Os", number(usage.writeIOs)],
        ["Read I/Os", number(usage.readIOs)],
      ];
      return [
        card(
          `Usage in ${reply.period}`,
          null,
          h(
            "dl.figures",
            facts.map(([label, value]) => h("div", h("dt", label), h("dd", value))),
          ),
          h(
            "p.muted",
            `The amounts are what this usage would cost at the prices of ${book.name} (${book.date}). The usage is saved once a minute.`,
          ),
          copyable(`borealis cost ${app.cluster.directory}`),
        ),
        h(
          "div.columns",
          bill("So far", reply.bill),
          reply.month
            ? bill("A full month of this usage", reply.month)
            : card("A full month of this usage", null, empty("The cluster has not run long enough for an estimate.")),
        ),
      ];
    },
  };
}
