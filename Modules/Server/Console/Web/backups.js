// The timeline of the backup, on which the user picks a moment to query, clone, restore or backtrack to.

import { act } from "./actions.js";
import { button, bytes, card, dateAndTime, empty, field, h, problem } from "./dom.js";
import { queryEditor } from "./query.js";
import { now, read } from "./server.js";

const effects = {
  clone:
    "The new cluster shares its pages with this cluster's backup until it changes them. This cluster is not affected.",
  restore: "The new cluster is usable at once, and copies its pages in the background. This cluster is not affected.",
  backtrack: "All later commits are undone, and all connections close. The undone commits remain in the backup.",
  snapshot: "The snapshot has the current state of the cluster, and is kept until you delete it.",
};

/** The value of a `datetime-local` input for a time. */
const localValue = (time) => new Date(time - new Date(time).getTimezoneOffset() * 60000).toISOString().slice(0, -1);

export function backupsPage(app) {
  /** The chosen time in milliseconds, and the snapshot at it; without a choice, the latest restorable time applies. */
  const state = {};
  let reply;

  function windows() {
    const list = reply.backup.windows.map(({ from, to }) => [Math.ceil(from.time / 1e6), Math.ceil(to.time / 1e6)]);
    const latest = Math.floor((app.cluster.status?.backup?.latest ?? 0) / 1e6);
    if (list.length > 0) list.at(-1)[1] = Math.max(list.at(-1)[1], latest);
    return list;
  }
  const moment = () => state.time ?? windows().at(-1)?.[1] ?? Math.floor(now());
  const point = () => (state.snapshot ? { snapshot: state.snapshot, time: state.time } : { time: moment() });
  const editor = queryEditor(app, "Query this moment", point);
  const choose = (time, snapshot) => {
    Object.assign(state, { time, snapshot });
    app.render();
  };

  function action(title, name, kind) {
    const { cluster } = app;
    const suffix = { clone: "clone", restore: "restored", snapshot: localValue(now()).slice(0, 19).replace(/\D/g, "") }[
      name
    ];
    const open = () =>
      act({
        title,
        effect: name === "snapshot" ? effects[name] : `The moment is ${dateAndTime(moment())}. ${effects[name]}`,
        cluster,
        request: { action: name, ...point() },
        fields: suffix ? [{ name: "name", label: "Name", value: `${cluster.name}-${suffix}` }] : [],
        done: name === "clone" || name === "restore" ? () => location.assign("#/") : app.refresh,
      });
    return button(title, open, kind);
  }

  function timeline() {
    const { snapshots, holds, damage } = reply.backup;
    const labelOf = (name) => `${reply.names[name] ?? name}${damage?.snapshots.includes(name) ? " (damaged)" : ""}`;
    // Temporary and deleted clones are not shown, and a snapshot can be older than every window.
    const pins = [
      ...snapshots.map(({ name, point }) => ({ kind: "snapshot", name, label: labelOf(name), point })),
      ...holds
        .filter(({ expires, owner }) => !expires && (!app.cluster.state || reply.names[owner]))
        .map(({ owner, point }) => ({ kind: "clone", label: reply.names[owner] ?? owner, point })),
    ]
      .map((pin) => ({ ...pin, time: Math.ceil(pin.point.time / 1e6) }))
      .sort((a, b) => a.time - b.time);
    const times = [...windows().flat(), ...pins.map(({ time }) => time)];
    const [start, end] = [Math.min(...times), Math.max(...times)];
    const share = (time) => (Math.min(end, Math.max(start, time)) - start) / Math.max(1, end - start);
    const percent = (value) => `${value * 100}%`;
    const spans = windows().map(([from, to]) =>
      h("span.window", { style: { left: percent(share(from)), width: percent(share(to) - share(from)) } }),
    );
    const branches = pins.slice(-12).map(({ kind, name, label, time }, index) => {
      const isLate = share(time) > 0.5;
      const style = {
        [isLate ? "right" : "left"]: percent(isLate ? 1 - share(time) : share(time)),
        height: `${2 * index + 2.75}rem`,
      };
      return h(
        "div.branch",
        { class: `${kind} ${isLate ? "late" : ""}`, style },
        button(`${kind === "clone" ? "Clone" : "Snapshot"} ${label}`, () => choose(time, name), "small"),
      );
    });
    const slider = h("input", {
      id: "slider",
      type: "range",
      max: 1000,
      value: Math.round(share(moment()) * 1000),
      "aria-label": "The moment",
      "aria-valuetext": dateAndTime(moment()),
      oninput: (event) => choose(Math.round(start + (event.target.value / 1000) * (end - start))),
    });
    return h(
      "div.timeline",
      h(
        "div.ticks",
        [0, 0.25, 0.5, 0.75, 1].map((part) => h("span", dateAndTime(start + part * (end - start)))),
      ),
      h("div.track", spans, slider),
      h("div.branches", { style: { height: `${2 * branches.length + 1}rem` } }, branches),
    );
  }

  function picker() {
    const isRestorable = state.snapshot || windows().some(([from, to]) => moment() >= from && moment() <= to);
    const input = h("input", {
      id: "moment",
      type: "datetime-local",
      step: "0.001",
      value: localValue(moment()),
      onchange: (event) => {
        if (event.target.value) choose(new Date(event.target.value).getTime());
      },
    });
    const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
    return [
      h(
        "div.toolbar",
        h(
          "div.tools",
          field(state.snapshot ? `The snapshot's moment (${zone})` : `Moment (${zone})`, input),
          button("Latest", () => choose(undefined)),
        ),
        h(
          "div.tools",
          action("Clone", "clone", "primary"),
          action("Restore", "restore"),
          action("Backtrack", "backtrack", "destructive"),
        ),
      ),
      h("div", !isRestorable && h("p.notice.warning", "This moment is outside the restorable windows.")),
    ];
  }

  return {
    interval: 5000,
    async load() {
      reply = await read("backups", { cluster: app.cluster.id });
    },
    view() {
      const { backup } = reply;
      const tools = [h("span.muted", `${bytes(backup.bytes)} of backup`), action("Take snapshot", "snapshot")];
      if (backup.windows.length + backup.snapshots.length === 0)
        return card("Timeline", null, empty("No commit is restorable yet."));
      return [card("Timeline", tools, timeline(), picker(), problem(app.cluster.status?.backup?.trouble)), editor()];
    },
  };
}
