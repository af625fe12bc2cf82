// Charts over time. Several of them can share one axis, which holds the cursor and the selected range.

import { choice, clock, dateAndTime, h } from "./dom.js";
import { now } from "./server.js";

/** The ranges that can be chosen: their length and their period in seconds, and their label. */
const ranges = [
  [300, 5, "5 min"],
  [3600, 60, "1 h"],
  [21600, 180, "6 h"],
  [86400, 600, "24 h"],
  [604800, 3600, "7 d"],
];
const height = 100;

export const color = (index) => `color-${index % 8}`;
export const swatch = (kind) => h("span.swatch", { class: kind, "aria-hidden": "true" });

/** Returns the range of a length that ends with the current period. */
export function latestRange(length) {
  const period = ranges.find(([seconds]) => seconds === length)[1];
  const end = (Math.floor(now() / 1000 / period) + 1) * period;
  return { start: end - length, end, period };
}

export function rangeChoice(length, shortest, choose) {
  const options = ranges.filter(([seconds]) => seconds >= shortest).map(([seconds, , label]) => [seconds, label]);
  return choice("Time range", options, length, choose);
}

/** Returns a round number at or above the largest value. */
function ceiling(largest, base) {
  if (!(largest > 0)) return 1;
  const unit = base ** Math.floor(Math.log(largest) / Math.log(base));
  return [1, 2, 4, 6, 8, 10].find((factor) => factor * unit >= largest) * unit;
}

/** A line through the values, which is interrupted where there are none. */
function linePath(values, y) {
  const isKnown = (index) => values[index] !== null && values[index] !== undefined;
  const step = (value, index) => {
    if (!isKnown(index)) return "";
    if (isKnown(index - 1)) return `L${index + 0.5} ${y(value)}`;
    return isKnown(index + 1) ? `M${index + 0.5} ${y(value)}` : `M${index} ${y(value)}h1`;
  };
  return values.map(step).join("");
}

/** Columns that stand on `base`, which is raised by them. */
function columnPath(values, base, y) {
  const column = (value, index) => {
    if (!value) return "";
    base[index] += value;
    return `M${index + 0.08} ${y(base[index] - value)}V${y(base[index])}h.84V${y(base[index] - value)}z`;
  };
  return values.map(column).join("");
}

export function sparkline(values, label) {
  const top = Math.max(1, ...values);
  const d = columnPath(
    values,
    values.map(() => 0),
    (value) => 20 - (value / top) * 20,
  );
  const box = { viewBox: `0 0 ${values.length} 20`, preserveAspectRatio: "none", role: "img", "aria-label": label };
  return h("svg.sparkline", box, h("path.column.color-0", { d }));
}

/** Moves the cursor with the pointer or the arrow keys, and selects by dragging or with the Shift key. */
function interactions(axis, count) {
  const move = (index, isSelecting) => {
    const time = axis.start + Math.max(0, Math.min(count - 1, index)) * axis.period;
    if (isSelecting && axis.select) {
      axis.state.anchor ??= axis.state.cursor ?? time;
      axis.state.selection = [Math.min(axis.state.anchor, time), Math.max(axis.state.anchor, time) + axis.period];
    }
    axis.state.cursor = time;
    axis.render();
  };
  const at = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    return Math.floor(((event.clientX - box.left) / box.width) * count);
  };
  return {
    tabindex: 0,
    onpointerdown: (event) => {
      Object.assign(axis.state, { anchor: undefined, cursor: undefined, isDragging: true });
      event.currentTarget.setPointerCapture(event.pointerId);
      move(at(event), true);
    },
    onpointermove: (event) => move(at(event), axis.state.isDragging),
    onpointerup: () => {
      Object.assign(axis.state, { anchor: undefined, isDragging: false });
      axis.select?.();
    },
    onpointerleave: () => {
      axis.state.cursor = undefined;
      axis.render();
    },
    onkeydown: (event) => {
      const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
      if (!step) return;
      event.preventDefault();
      if (!event.shiftKey) axis.state.anchor = undefined;
      move(((axis.state.cursor ?? axis.end) - axis.start) / axis.period + step, event.shiftKey);
      if (event.shiftKey) axis.select?.();
    },
  };
}

/**
 * Draws `series`, each with a name, a color and a value for each period of `axis`, as lines or as stacked columns.
 * The legend shows the values at the cursor, or else each series' `summary` or its current value.
 */
export function chart({ axis, series, format, label, isStacked, limit, isBinary }) {
  const count = (axis.end - axis.start) / axis.period;
  const totals = Array.from({ length: count }, (_, index) => {
    const values = series.map(({ values }) => values[index] ?? 0);
    return isStacked ? values.reduce((a, b) => a + b, 0) : Math.max(0, ...values);
  });
  const top = ceiling(Math.max(...totals, (limit?.value ?? 0) * 1.1), isBinary ? 2 : 10);
  const y = (value) => (height - (value / top) * height).toFixed(2);
  const x = (time) => (time - axis.start) / axis.period;
  const base = totals.map(() => 0);
  const paths = series.map(({ values, color }) =>
    h(isStacked ? "path.column" : "path.line", {
      class: color,
      d: isStacked ? columnPath(values, base, y) : linePath(values, y),
    }),
  );
  const { cursor, selection } = axis.state;
  const vertical = (kind, at) => h(`line.${kind}`, { x1: at, x2: at, y1: 0, y2: height });
  const horizontal = (kind, value) => h(`line.${kind}`, { x1: 0, x2: count, y1: y(value), y2: y(value) });
  const plot = h(
    "svg",
    { viewBox: `0 0 ${count} ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    [0, top / 2, top].map((value) => horizontal("grid", value)),
    paths,
    limit && horizontal("limit", limit.value),
    axis.markers?.map(({ time }) => vertical("marker", x(time))),
    selection && h("rect.selection", { x: x(selection[0]), width: x(selection[1]) - x(selection[0]), height }),
    cursor && vertical("cursor", x(cursor) + 0.5),
  );
  const flags = axis.markers?.map(({ time, symbol }) =>
    h("span.flag", { style: { left: `${(x(time) / count) * 100}%` } }, symbol),
  );
  const tick = (time) =>
    (axis.end - axis.start > 86400 ? dateAndTime(time) : clock(time)).slice(0, axis.period < 60 ? undefined : -3);
  const ticks = [0, 0.25, 0.5, 0.75, 1].map((share) =>
    h("span", tick((axis.start + share * (axis.end - axis.start)) * 1000)),
  );
  const legend = series.map(({ name, color, values, summary }) => {
    const value = cursor ? values[x(cursor)] : (summary ?? values.at(-1) ?? values.at(-2));
    return h("li", swatch(color), name, h("strong", value === null || value === undefined ? "–" : format(value)));
  });
  return h(
    "figure.chart",
    { class: isStacked && "tall" },
    h(
      "div.scale",
      [top, top / 2, 0].map((value) => h("span", format(value))),
    ),
    h("div.plot", { role: "img", "aria-label": label, ...interactions(axis, count) }, plot, flags),
    h("div.ticks", ticks),
    h(
      "ul.legend",
      legend,
      limit && h("li", swatch("dashed"), limit.label),
      cursor && h("li.muted", `at ${clock(cursor * 1000)}`),
    ),
  );
}
