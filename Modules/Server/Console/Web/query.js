// The query editor, for the cluster as it is or as it was.

import { card, checkbox, copyable, empty, h, milliseconds, problem, table } from "./dom.js";
import { call } from "./server.js";

/** The text of each cluster's editor, which is kept while the user looks at other pages. */
const drafts = new Map();

function outcome({ columns, rows, changedRows, isTruncated, error }) {
  const count = (value, noun) => `${value} ${noun}${value === 1 ? "" : "s"}`;
  const cell = (value) => (value === null ? h("span.muted", "NULL") : h("code", value));
  const summary =
    columns.length > 0
      ? count(rows.length, "row")
      : changedRows
        ? `${count(changedRows, "row")} changed`
        : "Done, without rows";
  return h(
    "div.result",
    // A title that begins with a number sign would otherwise lose it.
    columns.length > 0 &&
      table(
        columns.map((name) => name.replace(/^#/, " #")),
        rows.map((row) => row.map(cell)),
      ),
    problem(error) || h("p.muted", summary, isTruncated && "; the rest of the result is not shown"),
  );
}

/** Returns the view of an editor. If `point` is given, it returns the time or the snapshot to query. */
export function queryEditor(app, title, point) {
  const state = { allowsWrites: false, database: "" };

  async function run(event) {
    event.preventDefault();
    if (state.isRunning) return;
    Object.assign(state, { isRunning: true, reply: undefined, error: undefined });
    app.render();
    const { allowsWrites, database } = state;
    try {
      state.reply = await call("query", {
        cluster: app.cluster.id,
        sql: drafts.get(app.cluster.id),
        allowsWrites,
        database,
        ...point?.(),
      });
    } catch (error) {
      state.error = error.message;
    }
    state.isRunning = false;
    app.render();
  }

  function results() {
    const { reply, isRunning, error } = state;
    if (isRunning)
      return [
        h("progress", { "aria-label": "Running" }),
        point && h("p.muted", "A temporary clone is starting from the backup."),
      ];
    if (!reply)
      return (
        problem(error) ||
        empty(
          point
            ? "The statements run read-only on a temporary clone."
            : "Each run uses a new connection to the writer.",
        )
      );
    return [
      reply.results.map(outcome),
      reply.isRolledBack && h("p.notice.warning", "The transaction was not committed, so it has been rolled back."),
      h("h3", `This took ${milliseconds(reply.milliseconds)}. The same on the command line:`),
      copyable(reply.command),
    ];
  }

  return () => {
    const editor = h("textarea", {
      id: "sql",
      "aria-label": "SQL",
      rows: point ? 3 : 7,
      spellcheck: "false",
      placeholder: "SELECT …",
      value: drafts.get(app.cluster.id) ?? "",
      oninput: (event) => drafts.set(app.cluster.id, event.target.value),
      onkeydown: (event) => {
        if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) run(event);
      },
    });
    const database = h("input", {
      id: "database",
      "aria-label": "Database",
      placeholder: app.cluster.database ?? "Default database",
      value: state.database,
      oninput: (event) => Object.assign(state, { database: event.target.value }),
    });
    const tools = [
      app.cluster.engine !== "sqlite" && database,
      !point && checkbox("Allow writes", state.allowsWrites, (allowsWrites) => Object.assign(state, { allowsWrites })),
    ];
    const submit = h("div.tools", h("button.primary", { type: "submit" }, "Run"), h("span.muted", "Ctrl+Enter"));
    return card(
      title,
      tools,
      h("form", { onsubmit: run }, editor, submit),
      h("div.results", { "aria-live": "polite" }, results()),
    );
  };
}

export const queryPage = (app) => ({ interval: 2000, view: queryEditor(app, "Query") });
