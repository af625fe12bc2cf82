// The list of all clusters.

import { act } from "./actions.js";
import { sparkline } from "./chart.js";
import { badge, button, bytes, card, dateAndTime, empty, engineTitles, h, money, problem, table } from "./dom.js";
import { read } from "./server.js";

export const link = (cluster, page = "overview") => `#/${encodeURIComponent(cluster.id)}/${page}`;
export const capitalized = (text) => text[0].toUpperCase() + text.slice(1);

/** The name by which users know an instance or an endpoint; a service adds a suffix to it inside the cluster. */
export const nameOf = (cluster, id) => cluster.names[id] ?? (cluster.state ? id.replace(/-[0-9a-f]{8}$/, "") : id);
/** A message of the cluster with those names. */
export const withNames = (cluster, text) =>
  Object.entries(cluster.names).reduce((result, [id, name]) => result.replaceAll(id, name), text);

/** The result of `borealis check` in a word. */
export function health({ findings, state, status }) {
  const worst = findings[0];
  if (state && state !== "available" && !status)
    return badge(state === "failed" ? "critical" : "idle", capitalized(state));
  if (worst?.reason === "cluster-not-running") return badge("critical", "Not running");
  if (worst)
    return badge(worst.severity, { critical: "Critical", warning: "Degraded", unknown: "Checking" }[worst.severity]);
  if (!status) return badge("idle", "No instances");
  if (state && state !== "available") return badge(state === "failed" ? "critical" : "idle", capitalized(state));
  return status.isPaused ? badge("idle", "Paused") : badge("ok", "Healthy");
}

function machinesCard({ machines, degraded, unconfirmed = [] }) {
  const rows = machines.map(({ record, responds, isLeader, freeBytes, totalBytes, instances, volumes }) => [
    [h("strong", record.name), h("div.muted", isLeader ? `${record.address}, leader` : record.address)],
    responds ? badge(record.state === "active" ? "ok" : "idle", capitalized(record.state)) : badge("critical", "Lost"),
    record.zone,
    instances,
    volumes,
    responds ? `${bytes(freeBytes ?? 0)} of ${bytes(totalBytes ?? 0)}` : "–",
  ]);
  return card(
    "Machines",
    null,
    table(["Machine", "State", "Zone", "#Instances", "#Volumes", "#Free space"], rows),
    machines.flatMap(({ problems }) => problems.map(problem)),
    machines.flatMap(({ findings }) => (findings ?? []).map(({ message }) => problem(message))),
    degraded.length > 0 && problem(`These clusters lack a copy: ${degraded.join(", ")}`),
    unconfirmed.length > 0 &&
      h("p.notice", `These clusters have not confirmed their copies recently: ${unconfirmed.join(", ")}`),
  );
}

function row({ overview, load, cost }) {
  const instances = overview.status?.instances ?? [];
  const writer = instances.find(({ role }) => role === "writer")?.identifier;
  const latest = overview.status?.backup?.latest;
  const tags = Object.entries(overview.tags ?? {})
    .sort()
    .map(([key, value]) => h("span.tag", `${key}=${value}`));
  return [
    [h("a.name", { href: link(overview) }, overview.name), h("div.muted", overview.region ?? overview.directory), tags],
    health(overview),
    engineTitles[overview.engine] ?? overview.engine,
    overview.names[writer] ?? writer ?? "–",
    overview.status ? instances.filter(({ role }) => role === "reader").length : "–",
    sparkline(load, "The load of the last 30 minutes"),
    latest ? dateAndTime(latest / 1e6) : "–",
    cost ? money(cost.bill[cost.tier].total, cost.bill.book.currency) : "–",
  ];
}

function snapshotRow(app, { name, region, time, status, engine, cluster, isClusterDeleted }) {
  const request = { snapshot: name, target: region };
  const restore = () =>
    act({
      title: "Restore snapshot",
      effect: "A new cluster with one instance gets the data and the passwords of the snapshot.",
      request: { action: "restoreSnapshot", ...request },
      fields: [{ name: "name", label: "Name", value: isClusterDeleted ? cluster : `${cluster}-restored` }],
      done: app.refresh,
    });
  const remove = () =>
    act({
      title: "Delete snapshot",
      effect: "The snapshot can no longer be restored. Clusters that were restored from it are not affected.",
      cluster: { name },
      request: { action: "deleteSnapshot", ...request },
      done: app.refresh,
    });
  return [
    [h("strong.snapshot", name), h("div.muted", region)],
    badge({ available: "ok", failed: "critical" }[status] ?? "idle", capitalized(status)),
    [cluster, isClusterDeleted && h("div.muted", "The cluster was deleted.")],
    engineTitles[engine] ?? engine,
    dateAndTime(time / 1e6),
    h(
      "div.tools",
      status === "available" && button("Restore", restore, "small"),
      ["available", "failed"].includes(status) && button("Delete", remove, "small destructive"),
    ),
  ];
}

export function clustersPage(app) {
  let reply;

  async function create() {
    const { engines } = await read("engines").catch(() => ({ engines: [] }));
    const counts = [0, 1, 2, 3].map((count) => [String(count), String(count)]);
    const account = [
      { name: "target", label: "Region", value: "eu-west-1" },
      { name: "password", label: "Password of the user master", type: "password", value: "" },
    ];
    act({
      title: "Create cluster",
      effect: "The cluster has one writer, and its readers share the writer's storage.",
      request: { action: "create" },
      fields: [
        { name: "name", label: "Name", value: `cluster${reply.clusters.length + 1}` },
        {
          name: "engine",
          label: "Engine",
          value: engines[0],
          options: engines.map((name) => [name, engineTitles[name] ?? name]),
        },
        { name: "readers", label: "Readers", type: "number", value: 1, options: counts },
        ...(reply.isService ? account : []),
      ],
      done: app.refresh,
    });
  }

  const titles = ["Cluster", "Health", "Engine", "Writer", "#Readers", "Load", "Restorable to", "#Cost this month"];
  return {
    interval: 2000,
    async load() {
      reply = await read("clusters");
    },
    view: () => [
      card(
        "Clusters",
        button("Create cluster", create, "primary"),
        reply.clusters.length > 0 ? table(titles, reply.clusters.map(row)) : empty("There are no clusters yet."),
      ),
      reply.fleet && machinesCard(reply.fleet),
      reply.snapshots?.length > 0 &&
        card(
          "Snapshots",
          null,
          table(
            ["Snapshot", "Status", "Cluster", "Engine", "Time", "Actions"],
            reply.snapshots.map((snapshot) => snapshotRow(app, snapshot)),
          ),
        ),
    ],
  };
}
