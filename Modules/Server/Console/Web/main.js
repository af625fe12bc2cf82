// The frame of the console: logging in, choosing the page, polling for its data, and saying when they are stale.

import { backupsPage } from "./backups.js";
import { clustersPage, health, link } from "./clusters.js";
import { badge, button, card, clock, copyable, engineTitles, h, patch, problem } from "./dom.js";
import { overviewPage } from "./overview.js";
import { loadPage, metricsPage } from "./performance.js";
import { queryPage } from "./query.js";
import { costPage, eventsPage, logsPage, regionsPage } from "./reports.js";
import { isLoggedIn, logIn, logOut, read } from "./server.js";
import { settingsPage } from "./settings.js";

const pages = new Map([
  ["overview", ["Overview", overviewPage]],
  ["load", ["Load", loadPage]],
  ["metrics", ["Metrics", metricsPage]],
  ["backups", ["Backups", backupsPage]],
  ["query", ["Query", queryPage]],
  ["events", ["Events", eventsPage]],
  ["logs", ["Logs", logsPage]],
  ["regions", ["Regions", regionsPage]],
  ["cost", ["Cost", costPage]],
  ["settings", ["Settings", settingsPage]],
]);
/** How late an update may be before the page counts as stale, in milliseconds. */
const tolerance = 5000;

/** The current page with its data. */
let route;
let loginError;

async function refresh(target) {
  if (target !== route || !isLoggedIn()) return;
  clearTimeout(target.timer);
  // A request during an update is carried out after it, so that replies cannot overtake each other.
  target.isWanted = target.isLoading;
  if (target.isLoading) return;
  target.isLoading = true;
  const start = Date.now();
  try {
    if (target.id) target.app.cluster = await read("cluster", { cluster: target.id });
    await target.page.load?.();
    Object.assign(target, { updatedAt: start, error: undefined });
  } catch (error) {
    target.error = error.message;
  }
  target.isLoading = false;
  render();
  const delay = target.isWanted ? 0 : target.error ? 2000 : target.page.interval;
  if (!document.hidden) target.timer = setTimeout(refresh, delay, target);
}

async function navigate() {
  if (location.hash.startsWith("#code=")) {
    const code = location.hash.slice(6);
    history.replaceState(null, "", "#/");
    loginError = await logIn(code).catch((error) => error.message);
  }
  const [, encoded, name] = location.hash.split("/");
  const id = encoded && new URLSearchParams(`id=${encoded}`).get("id");
  const next = { id, name: pages.has(name) ? name : "overview" };
  next.app = { render, refresh: () => refresh(next), cluster: route?.id === id ? route?.app.cluster : undefined };
  next.page = id ? pages.get(next.name)[1](next.app) : clustersPage(next.app);
  route = next;
  render();
  refresh(next);
}

const isStale = () =>
  route.updatedAt !== undefined &&
  (route.error !== undefined || Date.now() - route.updatedAt > route.page.interval + tolerance);

function switchTheme() {
  const root = document.documentElement;
  const isDark = root.dataset.theme
    ? root.dataset.theme === "dark"
    : matchMedia("(prefers-color-scheme: dark)").matches;
  root.dataset.theme = isDark ? "light" : "dark";
  localStorage.setItem("theme", root.dataset.theme);
}

function topBar() {
  const freshness = !route.updatedAt ? null : isStale() ? badge("warning", "Stale") : badge("ok", "Live");
  return h(
    "header.top",
    h("a.brand", { href: "#/" }, h("img", { src: "icon.svg", alt: "" }), "Borealis"),
    h(
      "div.tools",
      h("span", isLoggedIn() && freshness),
      button("Theme", switchTheme, "plain"),
      isLoggedIn() && button("Log out", () => logOut().then(render), "plain"),
    ),
  );
}

function heading(cluster) {
  const tabs = [...pages].map(([name, [title]]) =>
    h("a", { href: link(cluster, name), "aria-current": name === route.name && "page" }, title),
  );
  const details = [engineTitles[cluster.engine], cluster.region].filter(Boolean).join(" · ");
  return [
    h(
      "div.heading",
      h("a.muted", { href: "#/" }, "Clusters /"),
      h("h1", cluster.name),
      isStale() ? badge("unknown", "Unknown") : health(cluster),
      h("span.muted", details),
    ),
    h("nav.tabs", { "aria-label": "Pages" }, tabs),
  ];
}

function content() {
  if (!isLoggedIn()) {
    const help = h(
      "p",
      "Run this command on the database machine, and open the link that it prints. Each link works once.",
    );
    return h("main.login", card("Log in", null, problem(loginError), help, copyable("borealis console DIRECTORY")));
  }
  const { app, page, updatedAt, error } = route;
  const warning = isStale()
    ? `These data are from ${clock(updatedAt)} and may be out of date. ${error ?? "Waiting for the server."}`
    : error;
  const body = updatedAt ? page.view() : !error && h("progress", { "aria-label": "Loading" });
  const isOfHost =
    ["load", "metrics", "logs", "cost"].includes(route.name) &&
    !app.cluster?.state &&
    app.cluster?.status?.instances.some(({ host }) => host);
  const scope =
    isOfHost && h("p.notice", "This page covers only the instances of this host. Each host has a console of its own.");
  return h(
    "main",
    h("div", app.cluster && heading(app.cluster)),
    h("div", { id: "staleness" }, problem(warning), scope),
    h("div.page", { id: `page-${route.id ? route.name : "clusters"}`, class: isStale() && "stale" }, body),
  );
}

function render() {
  route.wasStale = isStale();
  patch(document.getElementById("app"), h("div", topBar(), content()));
  document.title = route.app.cluster && isLoggedIn() ? `${route.app.cluster.name} · Borealis` : "Borealis";
  if (route.updatedAt) route.page.after?.();
}

document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "";
await navigate();
addEventListener("hashchange", navigate);
addEventListener("resize", render);
document.addEventListener("visibilitychange", () => refresh(route));
setInterval(() => {
  if (isStale() !== route.wasStale) render();
}, 500);
