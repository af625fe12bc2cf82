// The pages Load and Metrics.

import { chart, color, latestRange, rangeChoice, swatch } from "./chart.js";
import { nameOf } from "./clusters.js";
import {
  badge,
  button,
  bytes,
  card,
  choice,
  clock,
  copyable,
  dateAndTime,
  empty,
  h,
  milliseconds,
  number,
  select,
  table,
} from "./dom.js";
import { read } from "./server.js";

const dimensions = ["statement", "user", "client", "database", "application"].map((name) => [
  name,
  name[0].toUpperCase() + name.slice(1),
]);
const explanations = {
  "IO:WALSync": "storage quorum",
  "IO:WalSync": "storage quorum",
  "IO:Commit": "storage quorum",
  "LWLock:WALWrite": "another commit's flush",
  "Lock:transactionid": "row lock",
};

/** Colors follow the order in which the wait events first appeared, so that all instances have the same. */
const knownWaits = new Set(["CPU"]);

/** A bar whose parts are pairs of a color and a value. */
function bar(parts, total) {
  const part = ([kind, value]) => h("span", { class: kind, style: { width: `${(value / total) * 100}%` } });
  return h("div.bar", { "aria-hidden": "true" }, parts.map(part));
}

function commitCard(commits) {
  if (!commits)
    return card("Where commits spend their time", null, empty("This instance has written nothing in this time."));
  const layers = [
    ["Engine", commits.engine],
    ["Mount", commits.mount],
    ["Network and queues", commits.network],
    ["Disk", commits.disk],
  ]
    .map(([name, time], index) => ({ name, time, kind: color(index) }))
    .filter(({ time }) => time !== undefined);
  const total = layers.reduce((sum, { time }) => sum + time, 0);
  const rows = commits.nodes
    .toSorted((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }))
    .map((node) => [
      [node.name, " ", node.isSlow && badge("warning", "Slow")],
      bar(
        [
          [color(3), Math.min(node.disk ?? 0, node.acknowledgement)],
          [color(2), Math.max(0, node.acknowledgement - (node.disk ?? 0))],
        ],
        commits.nodes[0].acknowledgement,
      ),
      milliseconds(node.acknowledgement),
      node.disk === undefined ? "–" : milliseconds(node.disk),
    ]);
  return card(
    "Where commits spend their time",
    h("strong", `${milliseconds(total)} on average`),
    bar(
      layers.map(({ kind, time }) => [kind, time]),
      total,
    ),
    h(
      "ul.legend",
      layers.map(({ name, time, kind }) => h("li", swatch(kind), name, h("strong", milliseconds(time)))),
    ),
    table(["Storage node", "Latency", "#Write", "#Disk flush"], rows),
  );
}

export function loadPage(app) {
  const state = { length: 300, dimension: "statement" };
  let shown;
  const change = (changes) => {
    Object.assign(state, changes);
    app.refresh();
  };

  function view() {
    const { range, whole, part } = shown;
    const name = (id) => nameOf(app.cluster, id);
    for (const wait of whole.waits.slice(0, 7)) knownWaits.add(wait.name);
    state.waits = [...knownWaits];
    const failovers = (app.cluster.status?.failovers ?? [])
      .filter(({ endpointMovedAt }) => endpointMovedAt / 1e9 >= range.start)
      .map(({ endpointMovedAt, oldWriter, newWriter }) =>
        h(
          "p.notice",
          `The writer changed from ${name(oldWriter)} to ${name(newWriter)} at ${clock(endpointMovedAt / 1e6)}. ` +
            "The chart shows one instance at a time.",
        ),
      );
    const kind = (wait) => (state.waits.includes(wait) ? color(state.waits.indexOf(wait)) : "color-other");
    const series = whole.waits
      .filter(({ name }) => state.waits.includes(name))
      .sort((a, b) => state.waits.indexOf(a.name) - state.waits.indexOf(b.name))
      .map((wait) => ({
        name: explanations[wait.name] ? `${wait.name} (${explanations[wait.name]})` : wait.name,
        color: kind(wait.name),
        values: wait.series,
        summary: wait.load,
      }));
    const rest = whole.load - series.reduce((sum, { summary }) => sum + summary, 0);
    const others = whole.series.map(
      (total, index) => total && Math.max(0, total - series.reduce((sum, { values }) => sum + values[index], 0)),
    );
    if (rest > 1e-6) series.push({ name: "Other", color: "color-other", values: others, summary: rest });
    const axis = { ...range, state, render: app.render, select: app.refresh };
    const limit = { value: whole.processors, label: `${whole.processors} CPUs` };
    const rows = part.top.map(({ name, load, waits }) => [
      bar(
        Object.entries(waits)
          .sort((a, b) => state.waits.indexOf(a[0]) - state.waits.indexOf(b[0]))
          .map(([wait, value]) => [kind(wait), value]),
        part.top[0].load,
      ),
      number(load),
      h("code.statement", name || "(none)"),
    ]);
    const { selection } = state;
    const clear =
      selection &&
      button(`${clock(selection[0] * 1000)} to ${clock(selection[1] * 1000)} ✕`, () =>
        change({ selection: undefined }),
      );
    return [
      card(
        "Active sessions by wait event",
        [
          whole.instances.length > 1 &&
            select(
              "Instance",
              whole.instances.map((id) => [id, name(id)]),
              whole.instance,
              (instance) => change({ instance }),
            ),
          rangeChoice(state.length, 0, (length) => change({ length, selection: undefined })),
        ],
        h("div.notices", failovers),
        chart({ axis, series, format: number, label: "Active sessions by wait event", isStacked: true, limit }),
        h(
          "p.muted",
          whole.load === undefined
            ? "There are no samples in this time."
            : "Drag in the chart, or use Shift with the arrow keys, to look at a part of the time.",
        ),
      ),
      h(
        "div.columns.uneven",
        card(
          "Top load",
          [clear, choice("Group by", dimensions, state.dimension, (dimension) => change({ dimension }))],
          rows.length > 0
            ? table(["Load by wait event", "#Sessions", Object.fromEntries(dimensions)[state.dimension]], rows)
            : empty("No session was active in this time."),
          copyable(`borealis top ${app.cluster.directory} --last ${state.length}s --by ${state.dimension}`),
        ),
        commitCard(part.commits),
      ),
      localCacheCard(app.cluster.status?.instances.find(({ identifier }) => identifier === whole.instance)),
    ];
  }

  return {
    get interval() {
      return state.length > 3600 ? 15000 : 2000;
    },
    view,
    async load() {
      const range = latestRange(state.length);
      const instance = state.instance ?? app.cluster.status?.instances[0]?.identifier;
      const request = { cluster: app.cluster.id, instance, dimension: state.dimension };
      const [start, end] = state.selection ?? [];
      const [whole, part] = await Promise.all([
        read("load", { ...request, ...range }),
        start && read("load", { ...request, start, end, period: end - start }),
      ]);
      shown = { range, whole, part: part ?? whole };
    },
  };
}

const charts = [
  ["CPUUtilization", "CPU utilization"],
  ["DBLoad", "Active sessions"],
  ["DatabaseConnections", "Connections"],
  ["CommitThroughput", "Commits"],
  ["CommitLatency", "Commit latency"],
  ["AuroraReplicaLag", "Replica lag"],
  ["ServerlessDatabaseCapacity", "Capacity in ACU"],
  ["FreeableMemory", "Freeable memory"],
  ["ReadIOPS", "Page reads"],
  ["WriteThroughput", "Log writes"],
  ["WriteLatency", "Write latency"],
  ["VolumeBytesUsed", "Volume size"],
  ["BackupRetentionPeriodStorageUsed", "Backup size"],
  ["AuroraGlobalDBReplicationLag", "Lag between Regions"],
];
const units = {
  Percent: (value) => `${number(value)} %`,
  Bytes: bytes,
  Seconds: (value) => milliseconds(value * 1000),
  Milliseconds: milliseconds,
  "Count/Second": (value) => `${number(value)}/s`,
  "Bytes/Second": (value) => `${bytes(value)}/s`,
};

/** Finds the failovers, the scaling and the pauses in the history, which also covers earlier runs of the cluster. */
function markers(series, range, cluster) {
  const name = (id) => nameOf(cluster, id);
  const found = (cluster.status?.failovers ?? []).map((report) => ({
    time: report.endpointMovedAt / 1e9,
    symbol: "F",
    text: `Failover to ${name(report.newWriter)}`,
  }));
  const known = [...found];
  const add = (index, symbol, text) => found.push({ time: range.start + (index + 0.5) * range.period, symbol, text });
  const presence = series.filter(({ metric }) => metric === "EngineUptime");
  const present = (index, isIncluded) =>
    new Set(presence.filter((one) => isIncluded(one) && one.values[index] !== null).map(({ instance }) => instance));
  let [writers, members] = [new Set(), new Set()];
  for (let index = 0; index < (range.end - range.start) / range.period; index++) {
    const [nowWriters, nowMembers] = [present(index, ({ isWriter }) => isWriter), present(index, () => true)];
    if (nowMembers.size === 0) continue;
    const isKnown = known.some(({ time }) => Math.abs((time - range.start) / range.period - index - 0.5) <= 1);
    for (const id of nowWriters)
      if (writers.size > 0 && !writers.has(id) && !isKnown) add(index, "F", `Failover to ${name(id)}`);
    for (const id of nowMembers) if (members.size > 0 && !members.has(id)) add(index, "S", `${name(id)} joined`);
    for (const id of members) if (!nowMembers.has(id)) add(index, "S", `${name(id)} left`);
    [writers, members] = [nowWriters, nowMembers];
  }
  for (const { instance, extremes, isWriter } of series.filter(({ extremes }) => extremes)) {
    extremes.forEach((pair, index) => {
      const before = extremes[index - 1];
      if (!pair || !before) return;
      if (pair[0] === 0 && before[0] > 0) isWriter && add(index, "P", "Paused");
      else if (pair[1] >= 2 * before[1] && pair[1] > 0)
        add(index, "S", `${name(instance)} scaled up to ${number(pair[1])} ACU`);
      else if (pair[1] <= before[1] / 2 && pair[1] > 0)
        add(index, "S", `${name(instance)} scaled down to ${number(pair[1])} ACU`);
    });
  }
  return found
    .filter(({ time }) => time >= range.start)
    .sort((a, b) => a.time - b.time)
    .slice(-30);
}

function localCacheCard(instance) {
  const cache = instance?.load?.localCache;
  if (!cache) return null;
  const facts = [
    ["Size", `${bytes(cache.bytes)}, in ${bytes(cache.diskBytes)} of disk space`],
    ["Hits", `${number(cache.hitsPerSecond)}/s, ${number(cache.hits)} in all`],
    ["Reads from the storage nodes", `${number(cache.missesPerSecond)}/s`],
    ["Bypassed", `${cache.bypassedPercent} %`],
    ["Errors", number(cache.errors)],
  ];
  return card(
    "Local cache",
    null,
    h(
      "dl.figures",
      facts.map(([label, value]) => h("div", h("dt", label), h("dd", value))),
    ),
  );
}

function systemCard(system, cluster) {
  const { MemAvailable, MemTotal } = system.memoryKibibytes;
  const facts = [
    [
      `Use of ${system.processors} CPUs`,
      `${number(Math.max(0, 100 - system.cpuPercent.idle - system.cpuPercent.wait))} %`,
    ],
    ["I/O wait", `${number(system.cpuPercent.wait)} %`],
    ["Load average", system.loadAverages.join(", ")],
    ["Available memory", `${bytes(MemAvailable * 1024)} of ${bytes(MemTotal * 1024)}`],
    ["Free disk space", `${bytes(system.diskFreeBytes)} of ${bytes(system.diskBytes)}`],
  ];
  const rows = system.processes
    .slice(0, 12)
    .map(({ id, name, instance, cpuPercent, residentBytes }) => [
      h("code", name),
      instance ? nameOf(cluster, instance) : "–",
      id,
      `${number(cpuPercent)} %`,
      bytes(residentBytes),
    ]);
  return card(
    "This machine and the cluster's processes",
    null,
    h(
      "dl.figures",
      facts.map(([label, value]) => h("div", h("dt", label), h("dd", value))),
    ),
    rows.length > 0 && table(["Process", "Instance", "#PID", "#CPU", "#Resident memory"], rows),
  );
}

export function metricsPage(app) {
  const state = { length: 3600 };
  let shown;

  function small(axis, [metric, title]) {
    const instances = [...new Set(shown.series.map(({ instance }) => instance))].filter(Boolean).sort();
    const own = shown.series.filter((one) => one.metric === metric);
    // An instance has one series for each of its roles.
    const series = [...new Set(own.map(({ instance }) => instance))].sort().map((instance) => {
      const [first, second] = own.filter((one) => one.instance === instance);
      const values = first.values.map((value, index) => value ?? second?.values[index] ?? null);
      return {
        name: instance ? nameOf(app.cluster, instance) : "Cluster",
        color: color(Math.max(0, instances.indexOf(instance))),
        values,
      };
    });
    const { unit, summary } = shown.metrics.find(({ name }) => name === metric);
    const drawn = chart({
      axis,
      series,
      format: units[unit] ?? number,
      label: summary,
      isBinary: unit.startsWith("Bytes"),
    });
    return series.length > 0 && h("section.card", { title: `${metric}: ${summary}` }, h("h2", title), drawn);
  }

  return {
    interval: 10000,
    async load() {
      const range = latestRange(state.length);
      shown = { range, ...(await read("metrics", { cluster: app.cluster.id, ...range })) };
      // The measurement takes half a second, for which the charts do not wait.
      read("system", { cluster: app.cluster.id })
        .catch(() => ({}))
        .then(({ system }) => {
          state.system = system;
          app.render();
        });
    },
    view() {
      const axis = {
        ...shown.range,
        state,
        render: app.render,
        markers: markers(shown.series, shown.range, app.cluster),
      };
      const marks = axis.markers
        .slice(-6)
        .map(({ time, symbol, text }) =>
          h("li", h("span.flag", symbol), text, h("span.muted", dateAndTime(time * 1000))),
        );
      const range = rangeChoice(state.length, 3600, (length) => {
        state.length = length;
        app.refresh();
      });
      return [
        h("div.toolbar", h("ul.legend", marks), range),
        shown.series.length > 0
          ? h(
              "div.charts",
              charts.map((one) => small(axis, one)),
            )
          : empty("There are no samples in this time."),
        state.system && systemCard(state.system, app.cluster),
      ];
    },
  };
}
