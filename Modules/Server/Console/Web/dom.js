// Builds and updates elements, and formats values. Text only ever becomes a text node or the value of an attribute.

const svgTags = new Set(["svg", "path", "rect", "line"]);
const handlers = ["onclick", "oninput", "onchange", "onsubmit", "onkeydown"].concat(
  ["down", "move", "up", "leave"].map((name) => `onpointer${name}`),
);

/** Replaces the characters that are invisible or change the direction of the text around them. */
export function visible(text) {
  return String(text).replace(/(?![\n\t\u200c\u200d])[\p{Cc}\p{Cf}]/gu, (c) => `\\u{${c.codePointAt(0).toString(16)}}`);
}

/** Creates an element from a name such as `div.card.wide`, optional attributes, and children. */
export function h(name, ...children) {
  const [tag, ...classes] = name.split(".");
  const element = svgTags.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [key, value] of Object.entries(attributes)) {
    if (value === undefined || value === null || value === false) continue;
    if (handlers.includes(key)) element[key] = value;
    else if (key === "class") classes.push(value);
    else if (key === "style") Object.assign(element.style, value);
    else if (key === "value" && tag === "textarea") element.value = value;
    else element.setAttribute(key, value === true ? "" : value);
  }
  if (classes.length > 0) element.setAttribute("class", classes.join(" "));
  for (const child of children.flat(Number.POSITIVE_INFINITY)) {
    if (child instanceof Node) element.append(child);
    else if (child !== undefined && child !== null && child !== false) element.append(visible(child));
  }
  return element;
}

/** Makes the children of `old` equal to those of `next`, and keeps the focus, the selection and what is being typed. */
export function patch(old, next) {
  const wanted = [...next.childNodes];
  while (old.childNodes.length > wanted.length) old.lastChild.remove();
  wanted.forEach((child, index) => {
    const present = old.childNodes[index];
    if (!present) old.append(child);
    else if (present.nodeName !== child.nodeName || present.id !== child.id) present.replaceWith(child);
    else if (child.nodeType !== Node.TEXT_NODE) update(present, child);
    else if (present.data !== child.data) present.data = child.data;
  });
}

function update(old, next) {
  const value = next.value;
  for (const { name } of [...old.attributes]) if (!next.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) === value) continue;
    // The content security policy forbids the attribute, but not the object model.
    if (name === "style") old.style.cssText = next.style.cssText;
    else old.setAttribute(name, value);
  }
  for (const name of handlers) old[name] = next[name];
  patch(old, next);
  if (!old.matches("input, select, textarea")) return;
  if (old.type === "checkbox") old.checked = next.checked;
  else if (old !== document.activeElement && old.value !== value) old.value = value;
}

// Components.

export const button = (label, onclick, kind = "") => h("button", { type: "button", class: kind, onclick }, label);
export const field = (label, control) => h("label.field", h("span", label), control);
export const empty = (text) => h("p.empty", text);
export const problem = (text) => text && h("p.notice.critical", { role: "alert" }, text);

export function card(title, tools, ...content) {
  return h("section.card", h("header", h("h2", title), h("div.tools", tools)), content);
}

/** A state, which a symbol and a word tell as well as the color. */
export function badge(severity, text) {
  const symbol = { ok: "✓", warning: "!", critical: "✕", unknown: "?" }[severity] ?? "•";
  return h("span.badge", { class: severity }, h("span", { "aria-hidden": "true" }, symbol), text);
}

/** A table that scrolls sideways. The columns whose titles begin with `#` hold numbers. */
export function table(titles, rows) {
  const kind = (index) => ({ class: titles[index]?.startsWith("#") && "number" });
  const head = titles.map((title, index) => h("th", kind(index), title.replace(/^#/, "")));
  const body = rows.map((row) =>
    h(
      "tr",
      row.map((cell, index) => h("td", kind(index), cell)),
    ),
  );
  return h("div.scroll", { tabindex: 0 }, h("table", h("thead", h("tr", head)), h("tbody", body)));
}

/** A row of buttons of which one is chosen; `options` are pairs of a value and a label. */
export function choice(label, options, current, choose) {
  const buttons = options.map(([value, text]) =>
    h("button", { type: "button", "aria-pressed": String(value === current), onclick: () => choose(value) }, text),
  );
  return h("div.choice", { role: "group", "aria-label": label }, buttons);
}

export function select(label, options, current, choose) {
  const items = options.map(([value, text]) => h("option", { value, selected: value === current }, text));
  return h("select", { "aria-label": label, onchange: (event) => choose(event.target.value) }, items);
}

export function checkbox(label, checked, change) {
  return h("label.check", h("input", { type: "checkbox", checked, onchange: (e) => change(e.target.checked) }), label);
}

export function copyable(text) {
  const copy = (event) => {
    getSelection().selectAllChildren(event.currentTarget.previousSibling);
    navigator.clipboard?.writeText(text).catch(() => {});
  };
  return h("div.copyable", h("code", text), button("Copy", copy, "small"));
}

// Formats. Times are milliseconds since the Unix epoch, and are shown in the browser's time zone.

const formats = [0, 1, 2, 3].map((digits) => new Intl.NumberFormat("en", { maximumFractionDigits: digits }));
const clockFormat = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const dayFormat = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

export const engineTitles = { sqlite: "SQLite", postgresql: "PostgreSQL", mysql: "MySQL", mariadb: "MariaDB" };
export const number = (value) => formats[value >= 100 ? 0 : value >= 10 ? 1 : value >= 0.1 ? 2 : 3].format(value);
export const clock = (time) => clockFormat.format(time);
export const dateAndTime = (time) => `${dayFormat.format(time)}, ${clock(time)}`;
export const milliseconds = (value) => (value >= 1000 ? `${number(value / 1000)} s` : `${number(value)} ms`);
export const money = (value, currency) => value.toLocaleString("en", { style: "currency", currency });

export function bytes(value) {
  const power = Math.max(0, Math.min(4, Math.floor(Math.log2(value) / 10)));
  return `${number(value / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}
