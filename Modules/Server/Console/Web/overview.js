// The picture of one cluster: its endpoints, and the instances and storage nodes of each zone.

import { act } from "./actions.js";
import { capitalized, nameOf, withNames } from "./clusters.js";
import {
  badge,
  button,
  bytes,
  card,
  copyable,
  dateAndTime,
  empty,
  h,
  milliseconds,
  number,
  patch,
  table,
} from "./dom.js";

const effects = {
  failover:
    "A reader becomes the writer. Open transactions get a moment to finish, and then the writer's connections close.",
  addReader: "The reader shares the cluster's storage, so no data is copied.",
  removeInstance: "The connections to the instance close. If it is the writer, the cluster fails over first.",
  reboot: "The instance restarts in its current role, and its connections close.",
  killWriter: "The writer is killed as by kill -9. The cluster fails over, and no acknowledged commit is lost.",
  loseZone:
    "The storage nodes and instances of the zone stop until you restore it. Writes stop if too few copies remain.",
  restoreZone: "The storage nodes and instances of the zone start again and catch up.",
  stop: "All connections close. The data and the backup are kept. Of a multi-host cluster, only this host stops.",
  start: "The cluster starts with the instances that it had.",
  delete: "The cluster and its instances are deleted after a final snapshot. Its backup is kept for one day.",
};

const fact = (label, value) => h("div", h("dt", label), h("dd", value));
const endpointTitle = (cluster, name) =>
  ({ cluster: "Writer endpoint", reader: "Reader endpoint" })[name] ?? cluster.names[name] ?? name;
const address = (cluster, endpoint) => cluster.addresses?.[endpoint.name] ?? endpoint.address;

function instanceBox(cluster, instance) {
  const { identifier, role, state, load, lagMilliseconds } = instance;
  const isUp = state === "available";
  return h(
    "div.instance",
    { class: `${role} ${isUp ? "" : "down"}`, "data-instance": identifier },
    h("div.title", h("strong", nameOf(cluster, identifier)), h("span.role", capitalized(role))),
    h("div.muted", [instance.size, instance.host].filter(Boolean).join(" on ")),
    isUp
      ? h(
          "dl",
          fact("Connections", instance.connections),
          load && fact("CPUs in use", number(Math.round(load.processors * 100) / 100)),
          role === "reader"
            ? fact("Lag", lagMilliseconds === undefined ? "–" : milliseconds(lagMilliseconds))
            : fact("Commits", number(instance.commits)),
        )
      : badge(state === "failed" ? "critical" : "idle", capitalized(state)),
  );
}

function nodeBox(node) {
  const isBehind = node.lagMilliseconds > 1000;
  const [severity, word] = !node.isRunning
    ? ["critical", "Down"]
    : node.trouble
      ? ["warning", "Problem"]
      : isBehind
        ? ["warning", "Behind"]
        : ["ok", "Current"];
  return h(
    "div.node",
    { class: !node.isRunning && "down", title: node.trouble },
    h("div.title", h("strong", node.identifier), badge(severity, word)),
    h("div.muted", node.isRunning ? `${bytes(node.usedBytes)} stored` : "–"),
    node.diskFreeBytes !== undefined && h("div.muted", `${bytes(node.diskFreeBytes)} free`),
  );
}

function volumeLabel({ redundancy, replication, isPaused }) {
  if (!redundancy) return badge("idle", isPaused ? "The volume is paused" : "No writer has the volume open");
  const { availableCopies, requiredCopies, hasWriteQuorum, wholeFullCopies, requiredFullCopies } = redundancy;
  const quorum = !hasWriteQuorum ? ", too few for writes" : replication === "aurora" ? ", writes need 4" : "";
  const isCritical = !hasWriteQuorum || wholeFullCopies < Math.min(2, requiredFullCopies);
  const severity = isCritical ? "critical" : availableCopies < requiredCopies ? "warning" : "ok";
  return badge(severity, `${availableCopies} of ${requiredCopies} copies${quorum}`);
}

function picture(cluster, action) {
  const { status } = cluster;
  const zones = [...new Set([...status.nodes, ...status.instances].map(({ zone }) => zone))].sort();
  const inZone = (list, zone) => list.filter((item) => item.zone === zone);
  const isLost = (zone) =>
    inZone(status.nodes, zone).length > 0 && inZone(status.nodes, zone).every((node) => !node.isRunning);
  const row = (kind, content) =>
    h(
      `div.zones.${kind}`,
      zones.map((zone) => h("div.zone", { class: isLost(zone) && "lost" }, content(zone))),
    );
  const endpoints = status.endpoints.map((endpoint) =>
    h(
      "div.endpoint",
      { "data-endpoint": endpoint.name },
      h("strong", endpointTitle(cluster, endpoint.name)),
      h("span.muted", address(cluster, endpoint)),
    ),
  );
  // Only a node that was stopped on request is down without a reason.
  const drill = (zone) =>
    !isLost(zone)
      ? action(`Lose zone ${zone}`, "loseZone", { target: zone }, "small destructive")
      : inZone(status.nodes, zone).some((node) => !node.trouble) &&
        action(`Restore zone ${zone}`, "restoreZone", { target: zone }, "small primary");
  return h(
    "div.picture",
    h("div.endpoints", endpoints),
    row("upper", (zone) => [
      h("h3", `Zone ${zone}`),
      inZone(status.instances, zone).map((instance) => instanceBox(cluster, instance)),
    ]),
    h(
      "div.volume",
      h("strong", "Shared volume"),
      volumeLabel(status),
      h("span.muted", `durable to LSN ${status.vdl.toLocaleString("en")}`),
    ),
    row("lower", (zone) => [h("div.nodes", inZone(status.nodes, zone).map(nodeBox)), drill(zone)]),
    h("svg.arrows", { "aria-hidden": "true" }),
  );
}

/** Draws an arrow from each endpoint to its instances, once the boxes have their places. */
function drawArrows(status) {
  const svg = document.querySelector(".arrows");
  if (!svg) return;
  const origin = svg.getBoundingClientRect();
  const box = (key, name) =>
    [...document.querySelectorAll(`[data-${key}]`)].find((e) => e.dataset[key] === name)?.getBoundingClientRect();
  const arrows = status.endpoints.flatMap(({ name, members }, index) =>
    members.map((member) => {
      const [from, to] = [box("endpoint", name), box("instance", member)];
      if (!from || !to) return null;
      const [x1, y1] = [from.left + from.width / 2 - origin.left, from.bottom - origin.top];
      const [x2, y2] = [to.left + to.width * Math.min(0.9, 0.6 + index * 0.1) - origin.left, to.top - origin.top - 2];
      const d = `M${x1} ${y1}C${x1} ${y1 + 44} ${x2} ${y1 + 8} ${x2} ${y1 + 56}V${y2}m-5 -7l5 7l5 -7`;
      return h("path", { d, class: name === "cluster" ? "writer" : "reader" });
    }),
  );
  patch(svg, h("svg", arrows));
}

function connections(cluster) {
  const text = (endpoint) => {
    if (!cluster.addresses)
      return endpoint.connectionString ?? `borealis sql --cluster ${cluster.directory} --endpoint ${endpoint.name}`;
    const scheme = cluster.engine === "postgresql" ? "postgresql" : "mysql";
    const authority = encodeURIComponent(cluster.authority).replaceAll("%2F", "/");
    const tls = scheme === "mysql" ? "ssl-mode=VERIFY_IDENTITY&ssl-ca" : "sslmode=verify-full&sslrootcert";
    return `${scheme}://${cluster.user}@${address(cluster, endpoint)}/${cluster.database ?? ""}?${tls}=${authority}`;
  };
  const endpoints =
    cluster.status?.endpoints ??
    Object.keys(cluster.addresses)
      .sort()
      .map((name) => ({ name }));
  return card(
    "Connect",
    null,
    endpoints.map((endpoint) => [h("h3", endpointTitle(cluster, endpoint.name)), copyable(text(endpoint))]),
  );
}

function configuration({ version, group, isEncrypted, isProtected, retentionDays, instances }) {
  const rows = instances.map((instance) => [
    instance.name,
    instance.isWriter ? "Writer" : "Reader",
    instance.size,
    instance.group ?? "default",
    capitalized(instance.status),
  ]);
  return card(
    "Configuration",
    null,
    h(
      "dl.facts",
      fact("Engine version", version),
      fact("Parameter group", group ?? "default"),
      fact("Encryption", isEncrypted ? "On" : "Off"),
      fact("Deletion protection", isProtected ? "On" : "Off"),
      fact("Backup retention in days", retentionDays),
    ),
    rows.length > 0 && table(["Instance", "Role", "Class", "Parameter group", "Status"], rows),
  );
}

function absence({ state, configuration }) {
  if (state === "stopped") return "The cluster is stopped. Its data, instances and addresses are kept.";
  if (state === "paused") return "The cluster is paused. The next connection resumes it.";
  if (configuration?.instances.length === 0) return "The cluster has no instance.";
  if (["creating", "starting", "stopping", "deleting"].includes(state)) return `The cluster is ${state}.`;
  return "There is no current status, because the cluster is not running or does not respond.";
}

function failovers(cluster) {
  const causes = {
    planned: "Planned",
    writerEnded: "Writer exited",
    writerUnresponsive: "Writer unresponsive",
    zoneLost: "Zone lost",
  };
  const name = (id) => nameOf(cluster, id);
  const rows = cluster.status.failovers
    .slice(-5)
    .reverse()
    .map((report) => [
      dateAndTime(report.endpointMovedAt / 1e6),
      `${name(report.oldWriter)} → ${name(report.newWriter)}`,
      causes[report.cause] ?? report.cause,
      milliseconds((report.endpointMovedAt - report.failedAt) / 1e6),
    ]);
  return card(
    "Recent failovers",
    null,
    rows.length > 0
      ? table(["Time", "Writer", "Cause", "#Duration"], rows)
      : empty("There has been none since the cluster started."),
  );
}

export function overviewPage(app) {
  function action(title, name, request = {}, kind = "", fields = []) {
    const done = name === "delete" ? () => location.assign("#/") : app.refresh;
    const open = () =>
      act({ title, effect: effects[name], cluster: app.cluster, request: { action: name, ...request }, fields, done });
    return button(title, open, kind);
  }

  function tools({ status, name, names, state }) {
    const deletion = state && action("Delete", "delete", {}, "destructive");
    if (!status) return [(!state || state === "stopped") && action("Start", "start", {}, "primary"), deletion];
    const options = (list) => list.map(({ identifier }) => [identifier, names[identifier] ?? identifier]);
    const choose = (label, list) => [{ name: "instance", label, value: list[0].identifier, options: options(list) }];
    const readers = status.instances.filter(({ role, state }) => role === "reader" && state === "available");
    const taken = options(status.instances).map(([, label]) => label);
    const free = Array.from({ length: 17 }, (_, index) => `${name}-${index + 2}`).find(
      (label) => !taken.includes(label),
    );
    return [
      readers.length > 0 && action("Fail over", "failover", {}, "", choose("New writer", readers)),
      action("Add reader", "addReader", {}, "", [{ name: "name", label: "Name", value: free }]),
      status.instances.length > 1 &&
        action(
          "Remove instance",
          "removeInstance",
          {},
          "destructive",
          choose("Instance", status.instances.toReversed()),
        ),
      action("Reboot", "reboot", {}, "", choose("Instance", status.instances.toReversed())),
      action("Kill writer", "killWriter", {}, "destructive"),
      action("Stop", "stop", {}, "destructive"),
      deletion,
    ];
  }

  return {
    interval: 500,
    view() {
      const { cluster } = app;
      const notices = [
        ...cluster.findings.map(({ severity, message }) =>
          h("p.notice", { class: severity }, badge(severity, capitalized(severity)), withNames(cluster, message)),
        ),
        ...(cluster.status?.underWay ?? []).map((text) =>
          h("p.notice", badge("idle", "In progress"), withNames(cluster, text)),
        ),
      ];
      return [
        h("div.notices", notices),
        card("Topology", tools(cluster), cluster.status ? picture(cluster, action) : empty(absence(cluster))),
        (cluster.status || cluster.addresses) &&
          h("div.columns", connections(cluster), cluster.status && failovers(cluster)),
        cluster.configuration && configuration(cluster.configuration),
      ];
    },
    after: () => drawArrows(app.cluster.status),
  };
}
